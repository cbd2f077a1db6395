// The first visit renders this page. Random texts stand in for the answers of a
// database.

import { cacheTag, unstable_cache } from "next/cache";

export const generateStaticParams = () => [];

const readPrice = unstable_cache(
  async (_id) => crypto.randomUUID(),
  ["price"],
  { tags: ["prices"] },
);

async function readName(id) {
  "use cache";
  cacheTag(`name:${id}`);
  return crypto.randomUUID();
}

export default async function Product({ params }) {
  const { id } = await params;
  return (
    <main>
      <output>{await readName(id)}</output>
      <output>{await readPrice(id)}</output>
    </main>
  );
}
