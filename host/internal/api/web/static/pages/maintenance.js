// Taking agents and machines out of service.
import { Action } from '../action.js';
import { at, call, request, usePoll } from '../api.js';
import { duration } from '../format.js';
import { html, useState } from '../html.js';
import { List } from '../list.js';
import { useLive, useMay } from '../live.js';
import { Card, Empty, Facts, Head, State, Waiting, chips, frameworkLink } from '../parts.js';
import { link } from '../route.js';
import { Table, pageSize } from '../table.js';
import { Drain } from './drain.js';

const send = (url, value) => request(url, { method: 'POST', body: JSON.stringify(value) });
const nanoseconds = ms => ({ nanoseconds: `${Math.round(ms)}000000` });
const name = m => `${m.hostname} ${m.ip}`.trim();
const start = m => new Date(m.start).toLocaleString([], { dateStyle: 'medium', timeStyle: 'short' });
const length = m => m.endless ? 'No end' : duration(m.duration);

// useInput returns what has been typed into a field of a dialog, and the field.
function useInput(label, attributes) {
  const [value, set] = useState('');
  return [value, html`<label>${label}<input class="field" ...${attributes} value=${value} onInput=${e => set(e.target.value)} /></label>`];
}

const AgentAction = ({ a, label, children }) => html`<${Action} label=${label} question="${label} ${a.name || a.id}?"
  may=${useMay(label.toLowerCase(), { agent: a.id })}
  run=${() => call('/api/v1', `${label.toUpperCase()}_AGENT`, { agent_id: { value: a.id } })}>${children}<//>`;

function Schedule({ hostname }) {
  const [begin, beginField] = useInput('Start (empty for now)', { type: 'datetime-local' });
  const [hours, hoursField] = useInput('Hours (empty for no end)', { type: 'number', min: 0, step: 'any' });
  async function run() {
    if (hours && hours <= 0) throw new Error('Enter more than 0 hours. For maintenance with no end, leave the field empty.');
    await send('/maintenance/add', { windows: [{
      machine_ids: [{ hostname }],
      unavailability: { start: nanoseconds(begin ? new Date(begin) : Date.now()), ...hours && { duration: nanoseconds(hours * 36e5) } },
    }] });
    location.hash = link(['maintenance']);
  }
  return html`<${Action} label="Plan maintenance" question="Plan maintenance for ${hostname}?" may=${useMay('schedule', { hostname })} run=${run}>
    Frameworks are asked to leave by then. The master kills nothing until you take the machine down.${beginField}${hoursField}
  <//>`;
}

export const Service = ({ a }) => html`
  ${!a.deactivated && html`<${AgentAction} a=${a} label="Deactivate">This stops its offers. Its tasks keep running.<//>`}
  ${a.deactivated && !a.draining && html`<${AgentAction} a=${a} label="Reactivate">Frameworks can launch tasks on it again.<//>`}
  <${Drain} a=${a} />${a.name && html`<${Schedule} hostname=${a.name} />`}`;

export function DrainProgress({ agent }) {
  const { data, error } = usePoll(at(null, '/drain/status', { agent }));
  if (!data) return html`<${Waiting} error=${error} />`;
  return html`<${Card} title="Draining: ${data.remaining.length} left" more="Tasks get at most ${duration(data.max_grace_period / 1e6)} to end.">
    <${Table} label="What the drain waits for" empty=${data.connected ? 'Waiting for the master.' : 'Waiting for the agent to connect.'}
      rows=${data.remaining.slice(0, pageSize).map((x, key) => ({ ...x, key }))} columns=${[
        { title: 'What', cell: x => `${x.kind} ${x.id}` },
        { title: 'Framework', cell: x => frameworkLink({ id: x.framework_id, name: x.framework }) },
        { title: 'Principal', from: 'medium', cell: x => x.principal || '–' },
        { title: 'Waiting for', cell: x => x.ended ? 'an acknowledgement' : 'its end' },
      ]} /><//>`;
}

export const Machines = () => html`<${Head} title="Maintenance" about="Machines that are down, or will be. Plan maintenance on an agent's page." />
  <${List} noun="machine" empty="No maintenance is planned." states=${{ '': 'All', scheduled: 'Scheduled', down: 'Down' }} columns=${[
    { title: 'Machine', cell: m => html`<a href=${link(['maintenance', m.id])}>${name(m)}</a>` },
    { title: 'State', cell: m => html`<${State} of=${m.state} />` },
    { title: 'Start', cell: start },
    { title: 'Duration', from: 'medium', cell: length },
    { title: 'Frameworks', from: 'medium', cell: m => chips(m.answers) || '–' },
  ]} />`;

const MachineAction = ({ m: { hostname, ip }, action, url, ...rest }) => html`
  <${Action} may=${useMay(action, { hostname, ip })} run=${() => send(url, [{ hostname, ip }])} ...${rest} />`;

export function Machine({ path: [machine] }) {
  const { data, error } = useLive('machines', { machine });
  if (!data) return html`<${Waiting} error=${error} />`;
  const [m] = data.rows;
  if (!m) return html`<${Head} title=${machine} parent="maintenance" /><${Card}><${Empty}>No maintenance is planned for this machine.<//><//>`;
  return html`<${Head} title=${name(m)} parent="maintenance" state=${m.state}>${m.state === 'down' ? html`
    <${MachineAction} key="up" m=${m} action="up" url="/machine/up" label="Bring up" question="End the maintenance?">Its agents can register again.<//>` : html`
    <${MachineAction} m=${m} action="schedule" url="/maintenance/cancel" label="Call off" question="Call off the maintenance?">Frameworks may stay.<//>
    <${MachineAction} m=${m} action="down" url="/machine/down" label="Take down" question="Take ${name(m)} down?">
      Its agents kill their tasks and exit, and can't register until you bring it up.
    <//>`}
  <//><${Card}><${Facts} of=${{ Start: start(m), Duration: length(m), Frameworks: chips(m.answers) }} /><//>`;
}
