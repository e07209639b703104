import { amounts, number, percent } from '../format.js';
import { html, useState } from '../html.js';
import { List } from '../list.js';
import { Bar, Empty, Head } from '../parts.js';
import { link } from '../route.js';
import { EditRole, Quotas, editColumn } from './quota.js';

const roleLink = r => html`<a href=${link(['tasks'], { role: r.id })}>${r.id === '*' ? '* (default)' : r.id}</a>`;

const share = r => html`<span class="share"><${Bar} used=${r.share} mark=${r.fair} />
  <span><b>${percent(r.share)}</b> <small>${r.fair > 0 && `fair: ${percent(r.fair)}`}</small></span></span>`;

const meaning = 'A share is the largest part of any resource that a role uses. The mark is its fair share: what it gets if all roles want more.';

export const Shares = ({ roles }) => roles.length === 0 ? html`<${Empty}>No role uses anything right now.<//>` : html`
  <div class="shares">${roles.map(r => [roleLink(r), share(r)])}</div><p class="hint">${meaning}</p>`;

const columns = [
  { title: 'Role', cell: r => html`<span style=${{ paddingLeft: `${Math.min(5, r.id.split('/').length - 1)}em` }}>${roleLink(r)}</span>` },
  { title: 'Share', cell: share },
  { title: 'Weight', kind: 'number', from: 'medium', cell: r => r.weight },
  { title: 'Frameworks', kind: 'number', from: 'medium', cell: r => number(r.frameworks) },
  { title: 'Allocated', from: 'medium', cell: r => amounts(r.used) },
  { title: 'Offered', from: 'wide', cell: r => amounts(r.offered) },
  { title: 'Reserved', from: 'medium', cell: r => amounts(r.reserved) },
];

export function Roles() {
  const [editing, edit] = useState();
  return html`<${Head} title="Roles" about="Roles divide the cluster among teams. Each role includes those below it.">
      <button class="button" onClick=${() => edit('')}>Set quota</button>
    <//>
    <${List} noun="role" columns=${[...columns, { ...editColumn(edit), from: 'medium' }]} empty="No roles are in use." /><p class="hint">${meaning}</p>
    <${Quotas} edit=${edit} />
    ${editing !== undefined && html`<${EditRole} id=${editing} edit=${edit} />`}`;
}
