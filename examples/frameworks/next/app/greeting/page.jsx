// A form with a Server Action. Next.js runs it only if the request's Origin is
// the site's own host, so a proxy in front must tell Next.js that host.

import { cookies } from "next/headers";
import { redirect } from "next/navigation";

async function rememberName(form) {
  "use server";
  (await cookies()).set("name", form.get("name"));
  redirect("/greeting?saved");
}

export default async function Greeting() {
  return (
    <form action={rememberName}>
      <output>Hello, {(await cookies()).get("name")?.value ?? "guest"}</output>
      <input name="name" aria-label="Name" />
      <button type="submit">Save</button>
    </form>
  );
}
