// A login without a password: a real application checks one.

import { redirect } from "react-router";
import { halo, sessions } from "./sessions.server.ts";

export async function loader({ request }) {
  const session = await sessions.getSession(request.headers.get("Cookie"));
  return { user: session.get("user") ?? "guest" };
}

export async function action({ request }) {
  const form = await request.formData();
  const old = await sessions.getSession(request.headers.get("Cookie"));
  if (form.get("logout") === "everywhere" && old.has("user"))
    await halo.purge({ tags: [`user:${old.get("user")}`] });
  const removal = await sessions.destroySession(old);
  if (form.has("logout"))
    return redirect("/", { headers: { "Set-Cookie": removal } });
  const session = await sessions.getSession();
  session.set("user", form.get("user"));
  return redirect("/", {
    headers: { "Set-Cookie": await sessions.commitSession(session) },
  });
}

export default function Page({ loaderData }) {
  return (
    <html lang="en">
      <body>
        <output>{loaderData.user}</output>
        <form method="post">
          <input name="user" aria-label="Name" />
          <button type="submit">Log in</button>
          <button type="submit" name="logout">
            Log out
          </button>
          <button type="submit" name="logout" value="everywhere">
            Log out everywhere
          </button>
        </form>
      </body>
    </html>
  );
}
