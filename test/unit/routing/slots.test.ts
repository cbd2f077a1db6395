import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { storedKey, systemKey } from "../../../common/keys/keyspace.ts";
import { hash32 } from "../../../routing/hash.ts";
import { SLOT_COUNT, slotOf } from "../../../routing/slots.ts";

const untagged = (key: string) => hash32(key) % SLOT_COUNT;

describe("slotOf", () => {
  test("is the hash modulo 1024, which must never change", () => {
    expect(slotOf("user:42")).toBe(919);
    expect(slotOf("ключ/значение/長い鍵")).toBe(235);
  });

  test.each(["42", "order:7", "ada+x@example.com", "a/b.c-d_e", "ключ"])(
    "hashes only the tag {%s}, for values, locks and rate limits of any namespace",
    (tag) => {
      const names = [`{${tag}}`, `{${tag}}state`, `app:user:{${tag}}:name`, `{${tag}}/a}\n\u0001`];
      for (const name of names)
        for (const namespace of ["", "shop"]) {
          const keys = [
            storedKey(namespace, name),
            systemKey("lock", namespace, name),
            systemKey("limit", namespace, name),
          ];
          expect(keys.map(slotOf)).toEqual(keys.map(() => untagged(tag)));
        }
    },
  );

  test("does not depend on the runtime's version of Unicode, whose next one makes more characters letters", () => {
    // A letter since Unicode 17, an unassigned code point, and a word with combining marks.
    for (const tag of ["\u{323b0}", "\u{40000}", "नमस्ते"]) expect(slotOf(`{${tag}}state`)).toBe(untagged(tag));
  });

  test.each(["{}", "{}{a}", "{a", "a}{b}", "{{a}}", "user{42}", "a b:{42}", "{a}{b}", "{a b}", "\u0001x\u0001{a}"])(
    "hashes the whole of %j, which has no tag",
    (name) => {
      for (const key of [storedKey("", name), storedKey("shop", name)]) expect(slotOf(key)).toBe(untagged(key));
    },
  );

  test.each<[string, (id: number) => string]>([
    ["nested JSON", (id) => JSON.stringify({ where: { active: true }, id })],
    ["JSON in a list", (id) => JSON.stringify([{ active: true }, id])],
    ["prefixed JSON", (id) => `users:${JSON.stringify({ active: true })}:${id}`],
    ["JSON before an id", (id) => `${JSON.stringify({ page: 1 })}${id}`],
    ["JSON with a template in a string", (id) => JSON.stringify(["greeting:{name}", id])],
    ["a GraphQL query", (id) => `query { me { name } user(id: ${id}) { name } }`],
    ["a minified GraphQL query", (id) => `{me{name}user(id:${id}){name}}`],
    ["a GraphQL query with variables", (id) => `{version}${JSON.stringify({ id })}`],
    ["a URL template", (id) => `GET /users/{id}/posts ${id}`],
    ["a URL template that begins with a variable", (id) => `{base}/users/{id} ${id}`],
    ["a URL template with an operator", (id) => `{+base}/users/${id}`],
    ["a printed map", (id) => `{active=true}${id}`],
  ])("spreads keys made of %s", (_, keyOf) => {
    for (const namespace of ["", "shop"]) {
      const slots = Array.from({ length: 50 }, (_, id) => slotOf(storedKey(namespace, keyOf(id))));
      expect(new Set(slots).size).toBeGreaterThan(40);
    }
  });

  test("returns a valid slot for any string", () => {
    fc.assert(
      fc.property(fc.string({ unit: "binary", maxLength: 100 }), (key) => {
        const slot = slotOf(key);
        expect(Number.isInteger(slot) && slot >= 0 && slot < SLOT_COUNT).toBe(true);
      }),
    );
  });

  test.each(["user:", "", "a/long/path/with/a/number/at/the/end/", "ключ:", "🌒"])(
    "spreads consecutive keys after %j evenly over the slots",
    (prefix) => {
      const counts = new Array<number>(SLOT_COUNT).fill(0);
      const keys = SLOT_COUNT * 40;
      for (let index = 0; index < keys; index++) {
        const slot = slotOf(`${prefix}${index}`);
        counts[slot] = (counts[slot] ?? 0) + 1;
      }
      // Chi-squared with 1,023 degrees of freedom: mean 1,023, standard deviation 45. Allows five of them in each
      // direction.
      const chiSquared = counts.reduce((sum, count) => sum + (count - 40) ** 2 / 40, 0);
      expect(chiSquared).toBeGreaterThan(1_023 - 5 * 45);
      expect(chiSquared).toBeLessThan(1_023 + 5 * 45);
    },
  );
});
