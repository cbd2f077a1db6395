import { env } from "cloudflare:workers";
import { Halo } from "halo-cache";
import { haloSessionStorage } from "halo-cache/react-router";
import { createSessionStorage } from "react-router";

export const halo = new Halo({ binding: env.HALO, namespace: "sessions" });

export const sessions = haloSessionStorage(
  createSessionStorage<{ user: string }>,
  {
    halo,
    cookie: {
      httpOnly: true,
      secure: true,
      sameSite: "lax",
      maxAge: 86_400,
      secrets: [env.SESSION_SECRET],
    },
    tags: ({ user }) => (user === undefined ? [] : [`user:${user}`]),
  },
);
