// Draining an agent, in the steps of `mezzo agent drain`: services move, and then the agent kills what is left.
import { Action } from '../action.js';
import { at, call, post, request, sleep } from '../api.js';
import { html, useContext, useEffect, useRef, useState } from '../html.js';
import { Jobs, useAllTeams } from '../jobs.js';
import { brief } from '../jobs/status.js';
import { useMay } from '../live.js';
import { Notice } from '../parts.js';

// These are the command's defaults, in seconds: the time to move, and the time that frameworks then get to take the rest out of discovery.
const moveTime = 600, stopTime = 20;

const readStatus = async agent => (await request(at(null, '/drain/status', { agent }))).json();
const isDone = status => status.state !== 'NONE' || status.connected && status.movers.every(m => m.done);
const heldText = m => `The time to move is over, and ${m.framework}: ${m.held}. The agent stays deactivated, and its remaining tasks `
  + 'keep running. Drain it again later, reactivate it, or kill all tasks at once, which can cost the quorum.';

// awaitMove returns when the frameworks have moved what they can, or their time is up. It fails if a member must then stay for a quorum.
async function awaitMove(agent, signal, show) {
  const deadline = Date.now() + moveTime * 1000;
  while (Date.now() < deadline + stopTime * 1000) {
    await sleep(500);
    const status = await readStatus(agent).catch(() => null); // the masters may be electing a leader
    signal.throwIfAborted();
    if (!status) continue;
    if (status.state === 'NONE' && !status.notice_deadline) throw new Error('Somebody has reactivated the agent, or called off the drain.');
    show(status.movers);
    if (isDone(status)) return;
    const holder = status.movers.find(m => m.held);
    if (holder && Date.now() > deadline) throw new Error(heldText(holder));
  }
}

// drain lets services move, unless there is a reason not to. If it fails or is aborted, the agent stays deactivated, and services stay.
async function drain(agent, { now, grace }, signal, show) {
  const kill = () => call('/api/v1', 'DRAIN_AGENT', { agent_id: { value: agent }, ...grace && { max_grace_period: { seconds: Math.ceil(grace) } } });
  const status = await readStatus(agent);
  signal.throwIfAborted();
  // The master refuses a negative grace period, and a machine with planned maintenance.
  if (now || grace < 0 || status.scheduled || !status.connected || isDone(status)) return kill();
  await post('/drain/announce', { agent, timeout: `${moveTime}s` });
  try {
    await awaitMove(agent, signal, show);
    await kill();
  } catch (error) {
    await post('/drain/withdraw', { agent });
    throw error;
  }
}

const waitingText = m => `Waiting for ${m.framework}${m.connected ? '' : ' to connect'}${m.left ? ` (${m.left} left)` : ''}.`;

const notesOf = m => m.notes.map(note => `${m.framework}: ${note}`);

// LocalVolumes warns of the volumes on a machine, because the jobs that use them can't move.
function LocalVolumes({ host }) {
  const { rows, state } = useAllTeams('/v1/volumes', true);
  const here = rows.filter(v => v.host === host && v.jobs?.length > 0 && v.state !== 'retired')
    .map(v => `${v.name} (${v.jobs.join(', ')})`);
  return html`${here.length > 0 && html`<${Notice} tone="warn">
      <b>These local volumes stay on the machine:</b> ${brief(here.join(', '), 1000)}. Their instances stop until it returns.
      ${' '}If it won't, first move each with <code>mezzo job volume move NAME --to MACHINE</code>.<//>`}
    ${state === 'reading' && html`<p aria-busy="true">Looking for local volumes…</p>`}
    ${state === 'incomplete' && html`<${Notice} tone="warn">Not all teams' volumes could be listed. Local ones can't move.<//>`}`;
}

// Form is the inside of the dialog. It gives start the function that drains, and aborts that when the dialog closes.
function Form({ agent, host, start }) {
  const { shownHere } = useContext(Jobs);
  const [grace, setGrace] = useState('');
  const [now, setNow] = useState(false);
  const [movers, show] = useState(null);
  const closed = useRef(new AbortController()).current;
  useEffect(() => () => closed.abort(), []);
  start.current = async () => {
    const notes = new Set();
    const report = all => {
      all.flatMap(notesOf).forEach(note => notes.add(note));
      show(all);
    };
    await drain(agent, { now, grace }, closed.signal, report).finally(() => show(null));
    return { warnings: [...notes] };
  };
  if (movers) {
    const lines = movers.flatMap(m => [...m.done ? [] : [waitingText(m)], ...notesOf(m)]);
    return html`Services are moving. Keep this page open. If you cancel, the agent stays deactivated.
      <span role="status">${lines.map(line => html`<br />${line}`)}</span>`;
  }
  return html`Its services move to other agents first. Then it kills its remaining tasks, and gets no new ones until you reactivate it.
    ${shownHere && html`<${LocalVolumes} host=${host} />`}
    <label>Longest grace period, in seconds (optional)<input class="field" type="number" min="0" value=${grace} onInput=${e => setGrace(e.target.value)} /></label>
    <label><span><input type="checkbox" checked=${now} onChange=${e => setNow(e.target.checked)} /> Kill all tasks at once, without moving services</span></label>`;
}

export function Drain({ a }) {
  const start = useRef();
  return html`<${Action} label="Drain" question="Drain ${a.name || a.id}?" may=${useMay('drain', { agent: a.id })} run=${() => start.current()}>
    <${Form} agent=${a.id} host=${a.name} start=${start} />
  <//>`;
}
