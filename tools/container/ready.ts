// The health check of Docker and Compose: `node /halo/ready.js` ends with status 0 if the cluster answers reads and
// writes.

import { PORT_DEFAULT, probe } from "./probe.ts";

await probe(process.env.PORT ?? PORT_DEFAULT).catch(({ message }: Error) => {
  console.error(message);
  process.exitCode = 1;
});
