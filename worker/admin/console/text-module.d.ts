// Both Wrangler and the bundler of local clusters import `.txt` files as text.
declare module "*.txt" {
  const text: string;
  export default text;
}
