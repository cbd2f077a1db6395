// The build renders this page. The random text shows which rendering a visitor
// gets.

export default function About() {
  return <output>{crypto.randomUUID()}</output>;
}
