// Pure. Finds the tables that a query reads. It accepts only the plain forms that Drizzle writes, and reports all others
// as unknown: a missed table would leave old rows in the cache.

/** A quoted name with its schema, a string, a word, the start of a comment, or any other character. */
const TOKEN = /(?:(?:"[^"]*"|`[^`]*`)\.?)+|'[^']*'|\w+|--|\/\*|\S/g;
/**
 * Matches the tokens that could hide a table from this parser, such as comments and escapes. `table t` is short for
 * `select * from t`.
 */
const OPAQUE = /^(?:--|\/\*|#|\[|table|straight_join|apply)$|\\/;
const AFTER_FROM = /^(?:select|where|group|having|order|limit|union|intersect|except)$/;
const NAME = /^["`]/;

/**
 * Returns the tables after `from` and `join`, as `name` or `schema.name`. Returns undefined if the query may also read
 * other tables.
 */
export function tablesIn(sql: string): readonly string[] | undefined {
  const tokens = (sql.match(TOKEN) ?? []).map((token) => (NAME.test(token) ? token : token.toLowerCase()));
  const tables: string[] = [];
  /** For each open parenthesis, whether the parser is in a `from` clause, where a comma joins another table. */
  const isInFrom = [false];
  for (const [at, token] of tokens.entries()) {
    const [next = "", afterNext] = [tokens[at + 1], tokens[at + 2]];
    if (OPAQUE.test(token) || (token === "," && isInFrom.at(-1))) return undefined;
    // In SQLite, `x in t` reads the table t.
    if (token === "in" && next !== "(") return undefined;
    if (token === "(") isInFrom.push(false);
    else if (token === ")") isInFrom.pop();
    else if (AFTER_FROM.test(token)) isInFrom.splice(-1, 1, false);
    else if (token === "from" || token === "join") {
      isInFrom.splice(-1, 1, true);
      if (NAME.test(next) && afterNext !== "(") tables.push(next.replace(/["`]/g, ""));
      else if (next !== "(" || afterNext !== "select") return undefined;
    }
  }
  return tables;
}
