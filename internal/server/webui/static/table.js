// Tables. A column has a title and a cell function. sort is the order that a click on its title asks for, and from is
// the smallest screen that shows it: "medium" or "wide".
import { count, number } from './format.js';
import { html, useRef, useState } from './html.js';
import { Empty } from './parts.js';
import { change, route } from './route.js';

const classes = column => [column.from, column.kind].filter(Boolean).join(' ');

function Title({ column }) {
  const { sort, reverse } = route().params;
  const sorted = column.sort && sort === column.sort;
  const order = (sort === 'name') === !reverse ? 'ascending' : 'descending';
  const click = () => change({ sort: column.sort, reverse: sorted && !reverse && '1' });
  return html`<th scope="col" class=${classes(column)} aria-sort=${sorted ? order : null}>
    ${column.sort ? html`<button onClick=${click}>${column.title}</button>` : column.title}
  </th>`;
}

// useSteady keeps rows from moving for a moment while the viewer aims at one. It returns them, and handlers of events.
function useSteady(rows) {
  const [held, hold] = useState();
  const timer = useRef();
  const release = () => hold();
  const aim = () => {
    clearTimeout(timer.current);
    timer.current = setTimeout(release, 1500);
    hold(held ?? rows);
  };
  return [held ?? rows, { onPointerMove: aim, onFocusIn: aim, onPointerLeave: release, onClick: release }];
}

// Table shows rows. One with a heading begins a group. A row's note goes below it, on a screen that isn't wide.
export function Table({ label, columns, rows, empty }) {
  const [shown, handlers] = useSteady(rows);
  if (!shown?.length) return html`<${Empty}>${empty}<//>`;
  return html`<div class="scroll" role="group" aria-label=${label} tabindex="0"><table>
    <thead><tr>${columns.map(column => html`<${Title} column=${column} />`)}</tr></thead>
    <tbody ...${handlers}>${shown.flatMap(row => [
      row.heading && html`<tr key="heading of ${row.key}" class="group"><td colspan=${columns.length}>${row.heading}</td></tr>`,
      html`<tr key=${row.key ?? row.id}>${columns.map(c => html`<td class=${classes(c)}>${c.cell(row)}</td>`)}</tr>`,
      row.note && html`<tr key="note of ${row.key}" class="note"><td colspan=${columns.length}><small>${row.note}</small></td></tr>`,
    ])}
    </tbody>
  </table></div>`;
}

export const pageSize = 50;

export const Pager = ({ total, page, noun }) => total > 0 && html`<div class="pager">
  <span>${total > pageSize && `${number(page * pageSize + 1)}–${number(Math.min(total, (page + 1) * pageSize))} of `}${count(total, noun)}</span>
  ${total > pageSize && html`
    <button class="button" disabled=${page === 0} onClick=${() => change({ page: page - 1 })}>Previous</button>
    <button class="button" disabled=${(page + 1) * pageSize >= total} onClick=${() => change({ page: page + 1 })}>Next</button>`}
</div>`;
