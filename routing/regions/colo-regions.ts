// Pure. The region of each of Cloudflare's data centres, by its three-letter code, as of August 2026.
//
// A data centre in which objects run belongs to the region whose location hint starts them there, as observed by
// https://where.durableobjects.live. So Frankfurt and Milan are `eeur`. Any other data centre belongs to a nearby region.

import { REGIONS, type Region } from "./region.ts";

const COLOS: Readonly<Record<Region, string>> = {
  wnam: `
    ABQ ANC AUS DEN DFW FSD GDL HNL IAH LAS LAX MEX OKC OMA PDX PHX QRO SAN SAT SEA SFO SJC SLC SMF YVR YWG YXE YYC`,
  enam: `
    ATL BAQ BGI BGR BNA BOG BOS BUF CLE CLO CLT CMH CVG DTW EWR GEO GND GUA GYE IAD IND JAX KIN MCI MDE MEM MIA MSP
    ORD ORF PBM PHL PIT POS PTY RDU RIC SAP SDQ SJO SJU STI STL TGU TLH TPA UIO YHZ YUL YYZ`,
  sam: `
    ARI ARU ASU BEL BSB CAW CFC CGB CNF COR CWB EZE FLN FOR GIG GRU GYN JDO JOI LIM LPB MAO NQN NVT PMW POA QWJ RAO
    REC SCL SJK SJP SOD SSA UDI VCP VIX XAP`,
  weur: `
    AAE ALG AMS BCN BOD BRU CAI CDG CZL DUB KEF LHR LIS LUX LYS MAD MAN MRS ORN TUN`,
  eeur: `
    ADB AKX ALA ARN ATH BEG BTS BUD CPH DME DUS EVN FCO FRA FRU GOT GVA GYD HAM HEL IST KBP KIV KJA LCA LED LJU LLK
    MLA MSQ MUC MXP NQZ OSL OTP PMO PRG RIX SKG SKP SOF STR TBS TIA TLL TXL VIE VNO WAW WRO ZAG ZRH`,
  apac: `
    ACX AVA CAN CEB CGD CGO CGY CKG CRK CSX CTU CZX DAD DLC FOC FUO HAK HAN HGH HKG HYN JXG KHH KHN KMG KWE LYA MFM
    MNL PKX SGN SHA SJW SZX TAO TEN TNA TPE TYN ULN XFN XIY`,
  "apac-ne": `
    FUK GUM ICN KIX NRT OKA`,
  "apac-se": `
    AGR AMD BBI BDQ BKK BLR BOM BWN CCU CGK CGP CJB CMB CNN CNX COK DAC DEL DPS HYD ISB IXC JHB JOG JRG KCH KHI KNU
    KTM KUL LHE MAA MLE MLG NAG PAT PBH PNH PNQ SIN UDR URT VTE`,
  oc: `
    ADL AKL BNE CBR CHC HBA MEL NOU PER PPT SUV SYD WLG`,
  afr: `
    ABJ ACC ADD ASK CPT DAR DKR DLA DUR EBB FIH GBE HRE JIB JNB KGL LAD LLW LOS LUN MBA MPM MRU NBO OUA RUN TNR WDH`,
  me: `
    AMM BAH BEY BGW BSR DMM DOH DXB EBL HFA ISU JED KWI MCT NJF RUH TLV XNH ZDM`,
};

/** Returns the region of the data centre with this code, such as `FRA`, or undefined if the code is unknown. */
export function regionOfColo(colo: string): Region | undefined {
  return /^[A-Z]{3}$/.test(colo) ? REGIONS.find((region) => COLOS[region].includes(colo)) : undefined;
}
