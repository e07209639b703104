// The list of a team's local volumes.
import { bytes, percent, ratio } from '../format.js';
import { html } from '../html.js';
import { Ago, Bar, Card, Head, Search, State, Waiting, chips, tones } from '../parts.js';
import { useData } from './data.js';
import { Paged, matches, note } from './jobs.js';
import { isActive, jobLink } from './status.js';

const activities = { backup: 'backing up', restore: 'restoring', move: 'moving', export: 'exporting', import: 'importing', resize: 'growing' };

tones.good.push('present');
tones.busy.push('new', 'arriving', 'retiring', 'deleting', ...Object.values(activities));
tones.plain.push('retired', 'scratch');

function stateOf({ state, operation, problem }) {
  if (isActive(operation?.phase)) return activities[operation.kind] ?? operation.kind;
  return problem ? 'problem' : state;
}

function Fullness({ used_bytes: used, size_bytes: limit, capacity_bytes: capacity }) {
  const size = capacity || limit;
  if (!size) return used ? bytes(used) : '–';
  if (!used) return `? of ${bytes(size)}`;
  return html`<span class="meter"><${Bar} used=${ratio(used, size)} /><span>${percent(ratio(used, size))}<span class="medium"> of ${bytes(size)}</span></span></span>`;
}

const lastBackup = ({ backups }) => backups?.last ? html`<${Ago} at=${backups.last} />` : backups?.job ? 'Never' : '–';

// noteOf returns what a narrow screen has no columns for.
const noteOf = v => v.backups?.last || v.backups?.job ? html`Last backup: ${lastBackup(v)}${v.problem && ` · ${v.problem}`}` : v.problem;

const columns = [
  { title: 'Volume', cell: v => html`<span title=${v.name}>${v.name}</span>` },
  { title: 'State', cell: v => html`<${State} of=${stateOf(v)} />` },
  { title: 'Jobs', from: 'medium', cell: v => chips(v.jobs?.map(name => jobLink({ name }))) || '–' },
  { title: 'Machine', from: 'medium', cell: v => v.host },
  { title: 'Used', cell: v => html`<${Fullness} ...${v} />` },
  { title: 'Last backup', from: 'medium', cell: lastBackup },
  { title: 'Message', kind: 'message', from: 'wide', cell: v => note(v.problem) },
];

export function Volumes({ params }) {
  const { data, error } = useData('/v1/volumes');
  const rows = data?.filter(v => matches(v.name, v.host, stateOf(v), ...v.jobs ?? [])).map((v, n) => ({ ...v, key: n, note: noteOf(v) }));
  const empty = params.q ? 'No volumes match.' : html`No local volumes yet. A job gets one from a <code>volume</code> block with a name.`;
  return html`<${Head} title="Volumes" about="The data that the team's jobs keep on the machines' disks." /><${Card}>
    <div class="tools"><${Search} label="Search volumes" /></div>
    ${rows ? html`<${Paged} noun="volume" columns=${columns} rows=${rows} empty=${empty} />` : html`<${Waiting} error=${error} />`}
  <//>`;
}
