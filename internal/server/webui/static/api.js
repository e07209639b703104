// Requests to the server. Agents are reached through the master.
import { useEffect, useState } from './html.js';
import { query } from './route.js';

// request is like fetch, but throws an error with the status and the text of a refusal.
export async function request(url, options = {}) {
  const response = await fetch(url, { cache: 'no-store', ...options, headers: { 'X-Requested-With': 'mezzo', ...options.headers } });
  if (response.ok) return response;
  const text = (await response.text()).slice(0, 2000).trim();
  throw Object.assign(new Error(text || response.statusText), { status: response.status });
}

export const post = (url, form) => request(url, { method: 'POST', body: new URLSearchParams(form) });

// call makes a call of the operator API.
export const call = (url, type, fields, { headers, signal } = {}) => request(url, {
  method: 'POST', signal, body: JSON.stringify({ type, [type.toLowerCase()]: fields }),
  headers: { 'Content-Type': 'application/json', Accept: 'application/json', ...headers },
});

// at returns the URL of an endpoint of an agent, or of the master if there is no agent.
export const at = (agent, path, params) => (agent ? `/agents/${encodeURIComponent(agent)}` : '') + path + query(params);

export const sleep = ms => new Promise(resolve => setTimeout(resolve, ms));
export const fromBase64 = text => Uint8Array.from(atob(text ?? ''), c => c.charCodeAt(0));

// repeat calls step with pauses in between, while the page is visible. It returns a function that stops it.
export function repeat(pause, step) {
  const stop = new AbortController();
  (async () => {
    while (!stop.signal.aborted) {
      if (!document.hidden) await step(stop.signal);
      await sleep(pause);
    }
  })();
  return () => stop.abort();
}

// usePoll keeps reading a JSON document. It returns its data, an error, or at first neither.
export function usePoll(url, pause = 2000) {
  const [result, set] = useState({});
  useEffect(() => repeat(pause, async signal => {
    try {
      set({ url, data: await (await request(url, { signal })).json() });
    } catch (error) {
      if (!signal.aborted) set({ url, error });
    }
  }), [url]);
  return result.url === url ? result : {};
}
