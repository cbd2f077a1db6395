import cloudflare from "@astrojs/cloudflare";
import { defineConfig } from "astro/config";

export default defineConfig({
  output: "server",
  adapter: cloudflare({ imageService: "passthrough", inspectorPort: false }),
  session: {
    driver: { entrypoint: new URL("src/sessions.ts", import.meta.url) },
  },
});
