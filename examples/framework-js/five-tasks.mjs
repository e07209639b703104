// Runs five tasks and prints how they end, with nothing but the HTTP API and Node.js 26.
//
//   node five-tasks.mjs [URL of a master]
import { userInfo } from "node:os";

const TASKS = 5;
const NEEDS = Object.entries({ cpus: 0.1, mem: 32 });
const ALIVE = ["TASK_STAGING", "TASK_STARTING", "TASK_RUNNING"];

const url = `${process.argv[2] ?? "http://127.0.0.1:5050"}/api/v1/scheduler`;
const headers = { "Content-Type": "application/json", Accept: "application/json" };
const ends = new Map(); // by task, because an update can come twice
let framework_id;
let launched = 0;

async function call(type, fields) {
  const body = JSON.stringify({ type, framework_id, [type.toLowerCase()]: fields });
  const response = await fetch(url, { method: "POST", headers, body }); // follows redirects to the leader
  if (!response.ok) throw new Error(`${type}: ${await response.text()} (status ${response.status})`);
  return response;
}

// Each event is its length in bytes, a line break, and JSON.
async function* events(body) {
  let buffer = Buffer.alloc(0);
  for await (const chunk of body) {
    buffer = Buffer.concat([buffer, chunk]);
    for (let start; (start = buffer.indexOf("\n") + 1) > 0; ) {
      const end = start + Number(buffer.subarray(0, start));
      if (end > buffer.length) break;
      yield JSON.parse(buffer.subarray(start, end));
      buffer = buffer.subarray(end);
    }
  }
  throw new Error("the event stream ended");
}

async function offered({ id, agent_id, resources }) {
  const amount = (name) => resources.find((r) => r.name === name)?.scalar.value ?? 0;
  const room = Math.floor(Math.min(TASKS - launched, ...NEEDS.map(([name, need]) => amount(name) / need)));
  const task_infos = Array.from({ length: room }, () => ({
    name: "hello",
    task_id: { value: `task-${++launched}` },
    agent_id,
    command: { value: "echo hello" },
    resources: NEEDS.map(([name, value]) => ({ name, type: "SCALAR", scalar: { value } })),
  }));
  await call("ACCEPT", { offer_ids: [id], operations: [{ type: "LAUNCH", launch: { task_infos } }] });
}

async function updated({ task_id, agent_id, uuid, state, message = "" }) {
  if (!ALIVE.includes(state) && !ends.has(task_id.value)) {
    ends.set(task_id.value, state);
    console.log(task_id.value, state, message);
  }
  if (uuid) await call("ACKNOWLEDGE", { task_id, agent_id, uuid });
}

const stream = await call("SUBSCRIBE", { framework_info: { name: "five-tasks-js", user: userInfo().username } });
headers["Mesos-Stream-Id"] = stream.headers.get("Mesos-Stream-Id");
for await (const event of events(stream.body)) {
  if (event.error) throw new Error(event.error.message);
  if (event.subscribed) framework_id = event.subscribed.framework_id;
  if (event.update) await updated(event.update.status);
  for (const offer of event.offers?.offers ?? []) await offered(offer);
  if (ends.size === TASKS) {
    await call("TEARDOWN");
    process.exit([...ends.values()].every((state) => state === "TASK_FINISHED") ? 0 : 1);
  }
}
