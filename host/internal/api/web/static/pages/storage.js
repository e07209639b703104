// An agent's reservations, persistent volumes and resource providers.
import { Action } from '../action.js';
import { at, call, request, usePoll } from '../api.js';
import { bytes, number } from '../format.js';
import { html, useRef } from '../html.js';
import { Card, Waiting, chips } from '../parts.js';
import { Table } from '../table.js';

// Policies decide about what is entered, so the dialog shows a refusal.
const may = { allowed: true };

const last = r => r.reservations?.at(-1) ?? {};
const sized = (r, value) => ({ ...r, scalar: { value: Number(value) } });
const space = ({ disk, ...r }) => disk.source ? { ...r, disk: { source: disk.source } } : r;
const diskName = ({ disk: { source: s } = {} }) => s ? [s.type, s.profile, s.id ?? (s.mount ?? s.path)?.root].filter(Boolean).join(' ') : '';
const principal = async () => (await (await request('/auth/session')).json()).principal || undefined;

function amount(r) {
  if (r.scalar) return ['mem', 'disk'].includes(r.name) ? bytes(r.scalar.value * 2 ** 20) : number(r.scalar.value);
  return (r.set?.item ?? r.ranges.range.map(x => `${x.begin}–${x.end}`)).join(', ');
}

// Form is an Action that passes the values of some fields to run.
function Form({ fields, run, children, ...action }) {
  const values = useRef({});
  return html`<${Action} may=${may} ...${action} run=${async () => run(...Object.keys(fields).map(name => values.current[name].value))}>
    ${children}${Object.entries(fields).map(([name, value]) => html`<label class="entry">${name}
      <input class="field" name=${name} defaultValue=${value} ref=${input => input && (values.current[name] = input)} /></label>`)}
  <//>`;
}

const Reserve = ({ r, send }) => r.scalar && !r.revocable && html`<${Form} label="Reserve" question="Reserve ${r.name}?" fields=${{ Role: '', Amount: r.scalar.value }}
  run=${async (role, value) => send('RESERVE_RESOURCES', { resources: [{ ...sized(r, value), reservations: [{ type: 'DYNAMIC', role, principal: await principal() }] }] })}>
  Only that role and those below it are offered the reserved part. Memory and disk space are in MB.<//>`;

const Unreserve = ({ r, send }) => last(r).type === 'DYNAMIC' && html`<${Action} label="Unreserve" may=${may} question="Unreserve ${r.name}?"
  run=${() => send('UNRESERVE_RESOURCES', { resources: [r] })}>Role ${last(r).role} loses its reservation of ${amount(r)}.<//>`;

const Create = ({ r, send }) => r.name === 'disk' && html`<${Form} label="Create volume" question="Create a volume?" fields=${{ ID: '', MB: r.scalar.value }}
  run=${async (id, size) => send('CREATE_VOLUMES', { volumes: [{
    ...sized(r, size), disk: { ...r.disk, persistence: { id, principal: await principal() }, volume: { mode: 'RW', container_path: 'data' } },
  }] })}>It's offered to the frameworks of role ${last(r).role}.<//>`;

const Resize = ({ r, send }) => !r.shared && r.disk.source?.type !== 'MOUNT' && html`<${Form} label="Resize" question="Resize ${r.disk.persistence.id}?"
  fields=${{ MB: r.scalar.value }} run=${size => size > r.scalar.value
    ? send('GROW_VOLUME', { volume: r, addition: sized(space(r), size - r.scalar.value) })
    : send('SHRINK_VOLUME', { volume: r, subtract: { value: r.scalar.value - size } })}>It keeps its data. No task may be using it.<//>`;

const Destroy = ({ r, send }) => html`<${Action} label="Destroy" may=${may} question="Destroy ${r.disk.persistence.id}?"
  run=${() => send('DESTROY_VOLUMES', { volumes: [r] })}>Its data is deleted for good. The disk space stays reserved.<//>`;

function Providers({ agent }) {
  const rows = usePoll(at(agent, '/state'), 5000).data?.resource_providers.map(p => ({ ...p, key: p.resource_provider_info.id.value }));
  return rows?.length > 0 && html`<${Card} title="Resource providers"><${Table} label="Resource providers" rows=${rows} columns=${[
    { title: 'Provider', cell: p => p.resource_provider_info.name },
    { title: 'ID', from: 'wide', cell: p => p.key },
    { title: 'Storage', cell: p => chips((p.total_resources ?? []).map(r => `${diskName(r)}: ${amount(r)}`)) },
  ]} /><//>`;
}

export function Storage({ agent }) {
  const { data, error } = usePoll(at('', '/slaves', { slave_id: agent }), 1000);
  const a = data?.slaves[0];
  if (!a) return html`<${Waiting} error=${data ? new Error("This agent isn't registered.") : error} />`;
  const send = (type, fields) => call('/api/v1', type, { agent_id: { value: agent }, ...fields });
  // Calls must not have both formats of reservations.
  const all = [...Object.values(a.reserved_resources_full).flat(), ...a.unreserved_resources_full]
    .map(({ role, reservation, ...r }) => ({ r, key: JSON.stringify(r) }));
  const used = r => a.used_resources_full.some(u => u.disk?.persistence?.id === r.disk.persistence.id && last(u).role === last(r).role);
  const buttons = (r, ...kinds) => html`<div class="actions">${kinds.map(Kind => html`<${Kind} r=${r} send=${send} />`)}</div>`;
  return html`<${Card} title="Persistent volumes"><${Table} label="Persistent volumes" rows=${all.filter(x => x.r.disk?.persistence)}
    empty="This agent has no persistent volumes." columns=${[
      { title: 'Volume', cell: ({ r }) => r.disk.persistence.id },
      { title: 'Role', cell: ({ r }) => last(r).role },
      { title: 'Size', cell: ({ r }) => amount(r) },
      { title: 'Use', from: 'medium', cell: ({ r }) => (used(r) ? 'In use' : 'Unused') + (r.shared ? ', shared' : '') },
      { title: 'Disk', from: 'wide', cell: ({ r }) => diskName(r) || 'Work directory' },
      { title: 'Actions', kind: 'number', cell: ({ r }) => buttons(r, Resize, Destroy) },
    ]} /><//>
  <${Card} title="Reservations"><${Table} label="Reservations" rows=${all.filter(x => !x.r.disk?.persistence)} empty="No resources to show." columns=${[
    { title: 'Resource', cell: ({ r }) => `${r.name} ${diskName(r)}` },
    { title: 'Role', cell: ({ r }) => r.reservations?.map(x => x.role).join(' › ') ?? 'Unreserved' },
    { title: 'Amount', cell: ({ r }) => amount(r) },
    { title: 'Reserved by', from: 'medium', cell: ({ r }) => last(r).type === 'STATIC' ? 'Configuration' : last(r).principal ?? '–' },
    { title: 'Labels', from: 'wide', cell: ({ r }) => chips((last(r).labels?.labels ?? []).map(l => `${l.key}=${l.value ?? ''}`)) },
    { title: 'Actions', kind: 'number', cell: ({ r }) => r.reservations ? buttons(r, Create, Unreserve) : buttons(r, Reserve) },
  ]} /><//>
  <${Providers} agent=${agent} />`;
}
