// The connection to the master. One stream has all views that the page shows; the master sends the parts that change.
import { request, sleep } from './api.js';
import { useLayoutEffect, useState } from './html.js';
import { query } from './route.js';

const silence = 15_000; // the master sends something every 5 seconds
const watchers = new Set();
let current = new AbortController();
let report = () => {};

// useLive returns the data of a view, an error, or at first neither. After a change of params, the previous data stays
// until the new data is there, and stale is set.
export function useLive(name, params) {
  const view = name + query(params);
  const [result, set] = useState({});
  useLayoutEffect(() => {
    const watcher = { view, set: next => set({ ...next, view }) };
    watchers.add(watcher);
    reconnect();
    return () => {
      watchers.delete(watcher);
      reconnect();
    };
  }, [view]);
  return { ...result, stale: result.view !== view };
}

// useMay returns whether policies allow an action, and if they don't, the reason.
export function useMay(action, object) {
  const { data, error } = useLive('may', { action, ...object });
  return data ?? { allowed: false, reason: error?.message };
}

// useConnection returns "connecting", "live", "lost" or "signed out". Only one component may use it.
export function useConnection() {
  const [state, set] = useState('connecting');
  report = set;
  return state;
}

// reconnect replaces the stream.
export async function reconnect() {
  current.abort();
  const { signal } = current = new AbortController();
  await sleep(0); // other components may be about to change their views, too
  // Browsers allow only six connections to a server, so hidden tabs give theirs back.
  while (!signal.aborted && !document.hidden && watchers.size) {
    const error = await follow([...watchers], signal).catch(e => e);
    if (signal.aborted) return;
    if (error?.status === 401) return report('signed out');
    if (error?.status >= 400 && error.status < 500) watchers.forEach(w => w.set({ error }));
    else report('lost');
    await sleep(500 + Math.random() * 1000);
  }
}

document.addEventListener('visibilitychange', reconnect);

async function follow(list, signal) {
  const silent = new AbortController();
  let timer = setTimeout(() => silent.abort(), silence);
  const url = `/ui/live?${new URLSearchParams(list.map(w => ['view', w.view]))}`;
  const response = await request(url, { signal: AbortSignal.any([signal, silent.signal]) });
  const data = [];
  for await (const { view, parts, error, leader } of events(response)) {
    clearTimeout(timer);
    timer = setTimeout(() => silent.abort(), silence);
    if (leader) return moveTo(leader);
    report('live');
    if (view === undefined) continue;
    data[view] = error ? undefined : merge(data[view], parts);
    list[view].set({ data: data[view], error: error && new Error(error) });
  }
}

// merge applies changed parts. In a table, each row is a part, and order has their names.
function merge(old, parts) {
  const data = { ...old, ...parts };
  for (const name in parts) if (parts[name] === null) delete data[name];
  if (data.order) data.rows = data.order.map(key => ({ ...data[key], key }));
  return data;
}

async function* events(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ''; ;) {
    const { value, done } = await reader.read();
    if (done) return;
    const lines = value.split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop();
    for (const line of lines.filter(Boolean)) yield JSON.parse(line.slice('data: '.length));
  }
}

const moveTo = master => location.replace(`//${master}/${location.search}${location.hash}`);

// leaveFollower loads the page again if this master would send it to a leader that answers. A session here would be of no use there.
export async function leaveFollower(signal) {
  const ask = options => fetch('/', { method: 'HEAD', cache: 'no-store', signal, ...options }).catch(() => null);
  if ((await ask({ redirect: 'manual' }))?.type === 'opaqueredirect' && await ask({ mode: 'no-cors' })) location.reload();
}

// findMaster goes to the same page on the first of the masters that answers.
export async function findMaster(masters, signal) {
  const ask = (master, path) => fetch(`//${master}${path}`, { mode: 'no-cors', cache: 'no-store', signal: AbortSignal.timeout(2000) }).then(() => master);
  if (await ask(location.host, '/health').catch(() => null)) return; // it will name the leader
  // Ask for the page itself: for a moment, followers still redirect it to the dead leader.
  const found = await Promise.any(masters.map(master => ask(master, '/'))).catch(() => null);
  if (found && !signal.aborted) moveTo(found);
}
