import { html } from './html.js';
import { useLive } from './live.js';
import { Card, Choice, Search, Waiting } from './parts.js';
import { route } from './route.js';
import { Pager, Table } from './table.js';

// List is a table that the master searches, sorts and pages. only has parameters that the viewer can't change.
export function List({ noun, columns, states, only, empty }) {
  const { q, state, sort, reverse, page } = route().params;
  const { data, error } = useLive(`${noun}s`, { q, state, sort, reverse, page, ...only });
  return html`<${Card}>
    <div class="tools"><${Search} label="Search ${noun}s" />${states && html`<${Choice} label="State" param="state" options=${states} />`}</div>
    ${data ? html`
      <${Table} label="${noun}s" columns=${columns} rows=${data.rows} empty=${q || state ? `No ${noun}s match.` : empty} />
      <${Pager} total=${data.total} page=${data.page} noun=${noun} />` : html`<${Waiting} error=${error} />`}
  <//>`;
}
