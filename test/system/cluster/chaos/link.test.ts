// Tests the fault-injecting proxy with real sockets: what a cut holds back, what arrives afterwards, and what breaks.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { LOOPBACK } from "../../../../tools/local/ports.ts";
import { until } from "../../../../tools/local/until.ts";
import { breakOff, Link } from "../../../chaos/link.ts";
import { HELD_BYTES_MAX } from "../../../chaos/pipe.ts";
import { Route } from "../../../chaos/route.ts";

const WAIT = { timeoutMs: 5_000, everyMs: 1 };

/** One end of a connection, with everything that it has received. */
class End {
  readonly socket: Socket;
  text = "";
  isClosed = false;

  constructor(socket: Socket) {
    this.socket = socket;
    socket.setEncoding("utf8").on("data", (text: string) => {
      this.text += text;
    });
    socket.on("error", () => undefined);
    socket.once("close", () => {
      this.isClosed = true;
    });
  }

  untilText(expected: string): Promise<unknown> {
    return until(`"${expected}" received`, () => this.text === expected, WAIT);
  }

  untilClosed(): Promise<unknown> {
    return until("closed", () => this.isClosed, WAIT);
  }
}

let target: Server;
let arrived: End[];
let requests: Route;
let replies: Route;
let link: Link;
let callers: Socket[];

beforeEach(async () => {
  arrived = [];
  callers = [];
  target = createServer((socket) => arrived.push(new End(socket)));
  target.listen(0, LOOPBACK);
  await once(target, "listening");
  requests = new Route();
  replies = new Route();
  link = await Link.open(requests, replies);
  link.targetPort = (target.address() as AddressInfo).port;
});

afterEach(() => {
  link.close();
  for (const socket of [...callers, ...arrived.map((end) => end.socket)]) socket.destroy();
  target.close();
});

async function call(): Promise<End> {
  const end = callTo(link);
  await once(end.socket, "connect");
  return end;
}

/** Starts a connection, without waiting for it. */
function callTo({ port }: Link): End {
  const end = new End(connect(port, LOOPBACK));
  callers.push(end.socket);
  return end;
}

async function callThrough(): Promise<{ caller: End; callee: End }> {
  const before = arrived.length;
  const caller = await call();
  const callee = await until("the call has arrived", () => arrived[before], WAIT);
  return { caller, callee };
}

/**
 * Waits until bytes over another, open link have arrived. By then, bytes over the tested link would have arrived too.
 */
async function settle(): Promise<void> {
  const open = await Link.open(new Route(), new Route());
  open.targetPort = (target.address() as AddressInfo).port;
  const before = arrived.length;
  callTo(open).socket.write("after");
  await until("a later call has arrived elsewhere", () => arrived[before]?.text === "after", WAIT);
  open.close();
}

describe("a link", () => {
  test("carries bytes both ways", async () => {
    const { caller, callee } = await callThrough();
    caller.socket.write("ping");
    await callee.untilText("ping");
    callee.socket.write("pong");
    await caller.untilText("pong");
  });

  test("holds requests while they are cut, and delivers them in order afterwards; replies still arrive", async () => {
    const { caller, callee } = await callThrough();
    requests.cut();
    caller.socket.write("one ");
    callee.socket.write("reply");
    await caller.untilText("reply");
    caller.socket.write("two");
    await settle();
    expect(callee.text).toBe("");
    requests.join();
    await callee.untilText("one two");
  });

  test("delivers requests while replies are cut", async () => {
    const { caller, callee } = await callThrough();
    replies.cut();
    callee.socket.write("reply");
    caller.socket.write("request");
    await callee.untilText("request");
    await settle();
    expect(caller.text).toBe("");
    replies.join();
    await caller.untilText("reply");
  });

  test("accepts no connection while it is cut", async () => {
    requests.cut();
    const caller = await call();
    caller.socket.write("first");
    await settle();
    expect(arrived.filter(({ text }) => text === "first")).toEqual([]);
    requests.join();
    await until("the call has arrived", () => arrived.some(({ text }) => text === "first"), WAIT);
  });

  test("hides the death of the other side while it is cut", async () => {
    const { caller, callee } = await callThrough();
    replies.cut();
    callee.socket.resetAndDestroy();
    await settle();
    expect(caller.isClosed).toBe(false);
    replies.join();
    await caller.untilClosed();
  });

  test("reports the death of the other side at once while it is open", async () => {
    const { caller, callee } = await callThrough();
    callee.socket.resetAndDestroy();
    await caller.untilClosed();
  });

  test("breaks the call if the process has not registered", async () => {
    link.targetPort = undefined;
    await callTo(link).untilClosed();
  });

  test("breaks its connections on request, and accepts new ones", async () => {
    const { caller, callee } = await callThrough();
    expect(link.breakConnections()).toBe(1);
    await Promise.all([caller.untilClosed(), callee.untilClosed()]);
    const again = await callThrough();
    again.caller.socket.write("again");
    await again.callee.untilText("again");
  });

  test("delivers everything late and in order if it is delayed", async () => {
    const { caller, callee } = await callThrough();
    requests.slow(30);
    const sentMs = performance.now();
    caller.socket.write("late");
    await callee.untilText("late");
    expect(performance.now() - sentMs).toBeGreaterThanOrEqual(30);
  });

  test("keeps its distance after it was slow", () => {
    const route = new Route(43);
    route.slow(100);
    expect(route.delayMs).toBe(143);
    route.slow(0);
    expect(route.delayMs).toBe(43);
  });

  test("makes the sender wait when it holds too much, and loses nothing", async () => {
    const { caller, callee } = await callThrough();
    requests.cut();
    const bytes = "x".repeat(8 * HELD_BYTES_MAX);
    let hasDrained = false;
    caller.socket.write(bytes, () => {
      hasDrained = true;
    });
    await settle();
    expect(hasDrained).toBe(false);
    requests.join();
    await until("everything has arrived", () => callee.text.length === bytes.length, WAIT);
  });
});

test("breakOff closes a socket, even while its end is being sent", async () => {
  const socket = connect({ host: LOOPBACK, port: (target.address() as AddressInfo).port, allowHalfOpen: true });
  callers.push(socket);
  const end = new End(socket);
  await once(socket, "connect");
  socket.end();
  // The socket is writing its end at the next tick, and has written it at the next turn of the event loop.
  await new Promise((resolve) => process.nextTick(resolve));
  breakOff(socket);
  await end.untilClosed();
  expect(socket.errored).toBeNull();
});
