import { Halo } from "halo-cache";

const { HALO_URL: url = "", HALO_TOKEN: token = "" } = process.env;
const halo = new Halo({ url, token });
const price = await halo.get<number>("price:tea");
console.log(`tea costs ${price}`);
