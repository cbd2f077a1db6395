/** Matches tokens that fit into an Authorization header. */
export const TOKEN_PATTERN = /^[\x21-\x7e]{1,4096}$/;
