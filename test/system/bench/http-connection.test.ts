import { describe, expect, it, onTestFinished } from "vitest";
import { HttpConnection } from "../../../tools/load/http-connection.ts";
import type { LoadTarget } from "../../../tools/load/workload.ts";
import { httpServer, refusingTarget, tcpServer } from "./servers.ts";

const GET = { method: "GET", path: "/" };

function connectionTo(target: LoadTarget, options?: { timeoutMs: number }): HttpConnection {
  const connection = new HttpConnection(target, options);
  onTestFinished(() => connection.close());
  return connection;
}

describe("a connection", () => {
  it("sends many requests over one socket", async () => {
    const sockets = new Set<unknown>();
    const target = await httpServer((request, response) => {
      sockets.add(request.socket);
      response.end(request.url);
    });
    const connection = connectionTo(target);
    for (const path of ["/a", "/b", "/c"]) {
      const reply = await connection.request({ method: "GET", path });
      expect(reply.kind === "reply" && reply.text()).toBe(path);
    }
    expect(sockets.size).toBe(1);
  });

  it("sends the method, the target's and the request's headers, and the bytes of the body", async () => {
    // biome-ignore lint/nursery/noMisusedPromises: Vitest fails the run if this handler rejects.
    const target = await httpServer(async (request, response) => {
      const body = Buffer.concat(await request.toArray());
      response.end(
        JSON.stringify([request.method, request.headers.authorization, request.headers["x-one"], body.toString()]),
      );
    });
    const connection = connectionTo({ ...target, headers: { Authorization: "Bearer t" } });
    const request = { method: "PUT", path: "/k", headers: { "X-One": "1" } };
    for (const body of ["zürich", Buffer.from("zürich")]) {
      const reply = await connection.request({ ...request, body });
      expect(reply.kind === "reply" && JSON.parse(reply.text())).toEqual(["PUT", "Bearer t", "1", "zürich"]);
    }
  });

  it("reads a large chunked body", async () => {
    const large = "0123456789".repeat(50_000);
    const target = await httpServer((_request, response) => {
      response.write(large);
      response.end(large);
    });
    const reply = await connectionTo(target).request(GET);
    expect(reply.kind === "reply" && reply.text() === large + large).toBe(true);
  });

  it("connects again after the server closed the connection", async () => {
    let connections = 0;
    const target = await tcpServer((socket) => {
      connections += 1;
      socket.on("data", () => socket.end("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok"));
    });
    const connection = connectionTo(target);
    expect(await connection.request(GET)).toMatchObject({ kind: "reply", status: 200 });
    expect(await connection.request(GET)).toMatchObject({ kind: "reply", status: 200 });
    expect(connections).toBe(2);
  });

  it("reports a connection that broke during a reply, does not repeat the request, and reconnects", async () => {
    let requests = 0;
    const target = await tcpServer((socket) => {
      socket.on("data", () => {
        requests += 1;
        if (requests === 1) socket.end("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhel");
        else socket.write("HTTP/1.1 204 No Content\r\n\r\n");
      });
    });
    const connection = connectionTo(target);
    expect(await connection.request(GET)).toMatchObject({ kind: "failure", reason: "broken" });
    expect(requests).toBe(1);
    expect(await connection.request(GET)).toMatchObject({ kind: "reply", status: 204 });
  });

  it("reports a connection that broke before the reply", async () => {
    const target = await tcpServer((socket) => socket.on("data", () => socket.resetAndDestroy()));
    expect(await connectionTo(target).request(GET)).toMatchObject({ kind: "failure", reason: "broken" });
  });

  it("reports a refused connection", async () => {
    expect(await connectionTo(await refusingTarget()).request(GET)).toMatchObject({
      kind: "failure",
      reason: "refused",
    });
  });

  it("reports a timeout if the server does not answer", async () => {
    const target = await tcpServer((socket) => socket.resume());
    expect(await connectionTo(target, { timeoutMs: 30 }).request(GET)).toMatchObject({ reason: "timeout" });
  });

  it("reports a reply that is not HTTP", async () => {
    const target = await tcpServer((socket) => socket.on("data", () => socket.write("hello\r\n\r\n")));
    expect(await connectionTo(target).request(GET)).toMatchObject({ kind: "failure", reason: "broken" });
  });

  it("connects before the first request, and gives a failed one another try", async () => {
    let connections = 0;
    const target = await tcpServer((socket) => {
      connections += 1;
      socket.on("data", () => socket.write("HTTP/1.1 204 No Content\r\n\r\n"));
    });
    const connection = connectionTo(target);
    await connection.open();
    expect(await connection.request(GET)).toMatchObject({ kind: "reply", status: 204 });
    expect(connections).toBe(1);
    const refused = connectionTo(await refusingTarget());
    await refused.open();
    expect(await refused.request(GET)).toMatchObject({ reason: "refused" });
  });

  it("sends nothing if a header or a path would inject text into the request", async () => {
    let requests = 0;
    const target = await httpServer((_request, response) => {
      requests += 1;
      response.end();
    });
    const connection = connectionTo(target);
    expect(await connection.request({ ...GET, headers: { a: "b\r\nc: d" } })).toMatchObject({ reason: "refused" });
    expect(await connection.request({ method: "GET", path: "/a b" })).toMatchObject({ reason: "refused" });
    expect(requests).toBe(0);
  });
});

describe("a reply", () => {
  it("finds headers in upper or lower case, joins repeated ones, and is the final one after interim ones", async () => {
    const target = await tcpServer((socket) => {
      const interim = "HTTP/1.1 103 Early Hints\r\nLink: <a>\r\n\r\n";
      socket.on("data", () =>
        socket.write(`${interim}HTTP/1.1 200 OK\r\nvary: a\r\nVary: b\r\nContent-Length: 2\r\n\r\nok`),
      );
    });
    const reply = await connectionTo(target).ask(GET, [200]);
    expect([reply.text(), reply.header("VARY"), reply.header("link")]).toEqual(["ok", "a, b", undefined]);
  });
});
