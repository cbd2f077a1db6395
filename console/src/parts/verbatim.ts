// Pure. The attributes of a field whose text is data, which a phone must neither capitalise nor correct.

// With the lower-case name, Preact would set the boolean property `autocorrect`, for which "off" means true.
export const VERBATIM = { spellcheck: false, autocapitalize: "off", autoCorrect: "off" } as const;
