// The alarm that deletes a read replica without readers, within one instance of the object.

import { expect, test } from "vitest";
import { IdleExpiry, UNREAD_MS } from "../../../durable/object/idle-expiry.ts";

function setUp() {
  const stored = { alarmMs: null as number | null, hasData: true };
  const idleExpiry = new IdleExpiry({
    getAlarm: async () => stored.alarmMs,
    setAlarm: async (at) => {
      stored.alarmMs = Number(at);
    },
    deleteAlarm: async () => {
      stored.alarmMs = null;
    },
    deleteAll: async () => {
      stored.hasData = false;
    },
  });
  return { idleExpiry, stored };
}

test("reads postpone the alarm of an object that never hibernates", async () => {
  const { idleExpiry, stored } = setUp();
  for (let nowMs = 0; nowMs < 2 * UNREAD_MS; nowMs += UNREAD_MS / 100) {
    await idleExpiry.noteRead(nowMs);
    expect(stored.alarmMs).toBeGreaterThanOrEqual(nowMs + UNREAD_MS);
  }
});

test("alarm and data are deleted without an await between them, so that a crash never leaves data without an alarm", async () => {
  const { idleExpiry, stored } = setUp();
  await idleExpiry.noteRead(0);
  const ended = idleExpiry.end();
  expect(stored).toEqual({ alarmMs: null, hasData: false });
  await ended;
});
