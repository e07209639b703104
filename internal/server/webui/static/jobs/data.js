// The scheduler's API. The team is in the query of the page's address, so that every link keeps it.
import { repeat, request } from '../api.js';
import { useEffect, useState } from '../html.js';
import { link, query } from '../route.js';

export const team = () => new URLSearchParams(location.search).get('team');

let prefix = '';

// askThroughMaster is for pages that the master has served. It passes their requests on to a scheduler.
export const askThroughMaster = () => { prefix = '/ui/jobs'; };

// reachesAgents reports whether the page's server passes requests on to agents.
export const reachesAgents = () => prefix !== '';

export const urlOf = (path, params) => prefix + path + query({ team: team(), ...params });
export const pathOf = (what, job) => `/v1/${what}/${encodeURIComponent(job)}`;

// A client certificate ends at the master, but a session that was begun with one is valid at the scheduler, too.
let began = 0;
function beginSession() {
  if (Date.now() - began < 10_000) return;
  began = Date.now();
  request('/auth/session', { method: 'POST' }).then(refresh, () => {});
}

const patience = 20_000;
const watchers = new Set();
let report = () => {};

// useTrouble returns an error that keeps the page from being up to date, if there is one. Only one component may use it.
export function useTrouble() {
  const [error, set] = useState();
  // Signing in loads the page again.
  report = () => set(old => old?.status === 401 && !prefix ? old : [...watchers].map(w => w.trouble).find(Boolean));
  return error;
}

// refresh reads everything again now.
export const refresh = () => watchers.forEach(w => w.start());

// useData keeps reading a document, and returns its data, an error, or at first neither. The data stays while the scheduler is
// unavailable. With a stamp, it's read again only when that changes. Without a path, nothing is read.
export function useData(path, stamp) {
  const [result, set] = useState({});
  useEffect(() => {
    if (!path) return;
    let stop;
    const read = async signal => {
      try {
        const data = await (await request(urlOf(path), { signal: AbortSignal.any([signal, AbortSignal.timeout(patience)]) })).json();
        if (signal.aborted) return;
        watcher.trouble = null;
        set({ data });
        if (stamp) stop();
      } catch (error) {
        if (signal.aborted) return;
        if (error.status === 401 && prefix) beginSession();
        const refused = [400, 403, 404, 422].includes(error.status);
        watcher.trouble = !refused && error;
        if (refused) set({ error });
      }
      report();
    };
    const watcher = { start() { stop?.(); stop = repeat(1500, read); } };
    watchers.add(watcher);
    watcher.start();
    return () => {
      stop();
      watchers.delete(watcher);
      report();
    };
  }, [path, stamp]);
  return result;
}

// send makes a change.
export const send = (path, params, body) => request(urlOf(path, params), {
  method: 'POST', body: JSON.stringify(body), headers: { 'Content-Type': 'application/json' },
}).finally(refresh);

const isLoopback = host => /^(localhost|127\..*|\[::1\])$/.test(host);

// atMaster returns the address of one of the master's pages. A master on the scheduler's loopback is on the scheduler's machine.
export function atMaster({ master }, path) {
  if (prefix) return link(path);
  if (!URL.canParse(master)) return;
  const url = new URL(master);
  if (isLoopback(url.hostname) && !isLoopback(location.hostname)) url.hostname = location.hostname;
  return `${url.origin}/${link(path)}`;
}
