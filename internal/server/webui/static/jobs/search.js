// Searches in the output that agents keep. They answer in the format of package logblock.
import { at, call, fromBase64, request } from '../api.js';

export const maxLines = 2000;
const maxLine = 2000; // characters
const patience = 15_000;
const agentsAtOnce = 4;
const escapes = /\x1b\[[0-9;?]*[a-zA-Z]/g;
// Browsers take quadratic time for the accents of one letter, even with invisible characters between them. No language needs more than 30.
const accents = /([\p{M}\p{Cf}]{30})[\p{M}\p{Cf}]+/gu;

// readable removes what a browser can't show from a task's output.
export const readable = text => text.replace(escapes, '').replace(accents, '$1…');

// machines returns pairs of an ID and a host name, for the agents that are missing, too.
async function machines(signal) {
  const [listed, inactive] = await Promise.all([
    call('/api/v1', 'GET_AGENTS', undefined, { signal }).then(response => response.json()),
    request('/inactive-agents', { signal }).then(response => response.json(), () => []),
  ]);
  const agents = listed.get_agents.agents ?? [];
  return [...new Map([...agents.map(a => [a.agent_info.id.value, a.agent_info.hostname]), ...inactive.map(a => [a.id, a.hostname || a.id])])];
}

// records yields the JSON values of an agent's answer. It gives up if the agent stays silent.
async function* records(url, signal) {
  const silence = new AbortController();
  const watch = () => setTimeout(() => silence.abort(new Error("the agent doesn't answer")), patience);
  let timer = watch();
  let rest = '';
  try {
    const response = await request(url, { signal: AbortSignal.any([signal, silence.signal]) });
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let read = await reader.read(); !read.done; read = await reader.read()) {
      clearTimeout(timer);
      timer = watch();
      const lines = (rest + read.value).split('\n');
      rest = lines.pop();
      yield* lines.filter(Boolean).map(line => JSON.parse(line));
    }
  } finally {
    clearTimeout(timer);
  }
}

// ask adds one agent's lines to a result.
async function ask(agent, params, result, signal) {
  const lines = [];
  const decoder = new TextDecoder();
  let open; // a line that the next block may continue
  try {
    for await (const { text, ...block } of records(at(agent, '/files/search', params), signal)) {
      if (block.complete_since) {
        result.completeSince = Math.max(result.completeSince, Date.parse(block.complete_since));
        continue;
      }
      if (!block.task) return;
      if (block.after_gap || open?.task !== block.task || open.stream !== block.stream) open = undefined;
      for (const [n, part] of decoder.decode(fromBase64(text), { stream: true }).split(/(?<=\n)/).entries()) {
        if (!open) lines.push(open = { ...block, after_gap: block.after_gap && n === 0, time: Date.parse(block.time), text: '' });
        open.text = (open.text + part.replace(/\n$/, '')).slice(0, maxLine);
        if (part.endsWith('\n')) open = undefined;
      }
      if (lines.length > 2 * maxLines) lines.splice(0, lines.length - maxLines - 1);
    }
    throw new Error('the answer broke off');
  } finally {
    result.lines = result.lines.concat(lines).sort((a, b) => a.time - b.time).slice(-maxLines - 1);
  }
}

// search asks one agent, or else all. It returns their last lines merged by time, with one more than maxLines if there are more, the time from
// which on they're complete, and the machines whose output may be missing. A bad pattern is an error.
export async function search(params, agent, signal) {
  const result = { lines: [], completeSince: 0, missing: [] };
  const waiting = (await machines(signal)).filter(([id]) => !agent || id === agent);
  const work = async () => {
    for (let machine; (machine = waiting.pop());) {
      const [id, name] = machine;
      await ask(id, { ...params, lines: maxLines + 1 }, result, signal).catch(error => {
        if (error.status === 400 || signal.aborted) throw error;
        result.missing.push(name);
      });
    }
  };
  await Promise.all(Array.from({ length: agentsAtOnce }, work));
  return result;
}
