// The metrics and the log level of an agent, or of the master.
import { Action } from '../action.js';
import { at, post, usePoll } from '../api.js';
import { number } from '../format.js';
import { html } from '../html.js';
import { useMay } from '../live.js';
import { Card, Search, Waiting } from '../parts.js';
import { Pager, Table, pageSize } from '../table.js';

export function Metrics({ agent, params }) {
  const { data, error } = usePoll(at(agent, '/metrics/snapshot'), 5000);
  if (!data) return html`<${Waiting} error=${error} />`;
  const all = Object.keys(data).filter(id => id.includes(params.q ?? '')).sort().map(id => ({ id }));
  const page = Number(params.page) || 0;
  return html`<${Card}><div class="tools"><${Search} label="Search metrics" /></div>
    <${Table} label="Metrics" empty="No metrics match." rows=${all.slice(page * pageSize, (page + 1) * pageSize)}
      columns=${[{ title: 'Metric', cell: m => m.id }, { title: 'Value', kind: 'number', cell: m => number(data[m.id]) }]} />
    <${Pager} total=${all.length} page=${page} noun="metric" /><//>`;
}

export function LogLevel({ agent }) {
  const { data: raised } = usePoll(at(agent, '/logging/toggle'));
  const label = raised ? 'Log less' : 'Log more';
  return html`<${Action} label=${label} question="${label}?" may=${useMay('log')}
    run=${() => post(at(agent, '/logging/toggle', { level: raised ? '0' : '1', duration: '10mins' }))}>
    ${raised ? 'The log goes back to its configured level.' : 'The log gets debug messages for 10 minutes.'}
  <//>`;
}
