// Quotas, and the dialog that changes them and weights.
import { Dialog } from '../action.js';
import { call } from '../api.js';
import { number, ratio, resources } from '../format.js';
import { html, useState } from '../html.js';
import { useLive, useMay } from '../live.js';
import { Bar, Card, Notice, Waiting } from '../parts.js';
import { link, route } from '../route.js';
import { Table } from '../table.js';

const kind = name => resources.find(r => r.name === name) ?? { title: name, text: number };
const namesOf = role => Object.keys({ ...role.guarantees, ...role.limits });

function meter(role, name) {
  const { title, text } = kind(name);
  const [has = 0, guarantee, limit] = [role.consumed, role.guarantees, role.limits].map(all => all[name]);
  const scale = Math.max(has, guarantee ?? 0, limit ?? 0);
  const bounds = [guarantee && `guarantee ${text(guarantee)}`, limit >= 0 && `limit ${text(limit)}`].filter(Boolean).join(', ');
  return html`<div class="quota"><span><b>${title}: ${text(has)}</b> <small>${bounds}</small></span>
    <${Bar} used=${ratio(has, scale)} mark=${ratio(guarantee, scale)} /></div>`;
}

export const editColumn = edit => ({
  title: 'Change', cell: r => html`<button class="button" aria-label="Edit ${r.id}" onClick=${() => edit(r.id)}>Edit</button>`,
});

const columns = [
  { title: 'Role', cell: r => r.id },
  { title: 'Consumed', cell: r => namesOf(r).map(name => meter(r, name)) },
  { title: 'Status', from: 'medium', cell: r => html`<p class="shortfall">${r.shortfall || 'No shortfall.'}</p>` },
];

// FirstQuotas shows a few rows of the view 'quotas', which begins with the guarantees that can't be met.
export const FirstQuotas = ({ data }) => data?.total > 0 && html`<${Card} title="Quotas" more=${html`<a href=${link(['roles'])}>All quotas</a>`}>
  <${Table} label="Quotas" columns=${columns} rows=${data.quotas.slice(0, 4)} /><//>`;

export function Quotas({ edit }) {
  const { data } = useLive('quotas', { q: route().params.q });
  return data?.total > 0 && html`<${Card} title="Quotas"><${Table} label="Quotas" columns=${[...columns, editColumn(edit)]} rows=${data.quotas} />
    ${data.total > data.quotas.length && html`<p class="hint">Search for a role to see the other ${number(data.total - data.quotas.length)}.</p>`}<//>`;
}

// EditRole asks for a role, unless it has one, and then for its settings.
export function EditRole({ id, edit }) {
  const close = () => edit();
  const choose = event => {
    event.preventDefault();
    edit(new FormData(event.target).get('name').trim());
  };
  return html`<${Dialog} key=${id} label="Quota and weight" onClose=${close}>${id ? html`<${Settings} id=${id} close=${close} />` : html`
    <form class="confirm settings" onSubmit=${choose}><h2>Set a quota or weight</h2>
      <label>Role <input name="name" required maxlength="255" placeholder="eng/web" /></label>
      <div class="actions"><button type="button" class="button" onClick=${close}>Cancel</button><button class="button">Continue</button></div>
    </form>`}<//>`;
}

async function save(role, names, form, mayQuota) {
  const amounts = of => Object.fromEntries(names.filter(n => form.get(`${of}.${n}`)).map(n => [n, { value: Number(form.get(`${of}.${n}`)) }]));
  const config = { role: role.id, guarantees: amounts('guarantees'), limits: amounts('limits') };
  const weight = Number(form.get('weight') ?? role.weight);
  if (weight <= 0) throw new Error('The weight must be more than 0. Nothing has been changed.');
  if (mayQuota) await call('/api/v1', 'UPDATE_QUOTA', { force: form.has('force'), quota_configs: [config] });
  if (weight === role.weight) return;
  await call('/api/v1', 'UPDATE_WEIGHTS', { weight_infos: [{ role: role.id, weight }] }).catch(error => {
    throw mayQuota ? new Error(`The quota has been saved, but the weight hasn't: ${error.message}`) : error;
  });
}

function Settings({ id, close }) {
  const live = useLive('role', { id });
  const [quota, weight] = [useMay('quota', { role: id }), useMay('weight', { role: id })];
  const [{ busy, error }, set] = useState({});
  const role = live.data?.role;
  if (!role) return live.data ? html`<${Notice}>You may not see this role.<//>` : html`<${Waiting} error=${live.error} />`;
  const names = [...new Set([...resources.map(r => r.name), ...namesOf(role)])];
  const submit = event => {
    event.preventDefault();
    set({ busy: true });
    save(role, names, new FormData(event.target), quota.allowed).then(close, error => set({ error }));
  };
  const field = (of, name) => html`<input type="number" min="0" step="any" name="${of}.${name}" aria-label="${kind(name).title}: ${of}"
    placeholder="none" defaultValue=${role[of][name]} disabled=${!quota.allowed} />`;
  return html`<form class="confirm settings" onSubmit=${submit}><h2>Quota and weight of ${id}</h2>
    <p>They include the roles below it. Offers may be rescinded, but tasks keep running.</p>
    <div class="amounts"><span /><b>Guarantee</b><b>Limit</b>${names.map(name => html`
      <span>${kind(name).title}${['mem', 'disk'].includes(name) && ' (MB)'}</span>${field('guarantees', name)}${field('limits', name)}`)}
    </div>
    <label><input type="checkbox" name="force" disabled=${!quota.allowed} /> Force it, even if the cluster is too small or the role has more</label>
    <label>Weight <input type="number" name="weight" min="0" step="any" required defaultValue=${role.weight} disabled=${!weight.allowed} /></label>
    ${[quota, weight].map(may => may.reason && html`<small>Not allowed: ${may.reason}</small>`)}
    <div role="alert">${error && html`<${Notice}>${error.message}<//>`}</div>
    <div class="actions">
      <button type="button" class="button" onClick=${close}>Cancel</button>
      <button class="button" disabled=${busy || !quota.allowed && !weight.allowed}>${busy ? 'Working…' : 'Save'}</button>
    </div>
  </form>`;
}
