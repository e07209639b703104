// What pages are made of.
import { repeat } from './api.js';
import { capital, duration, percent, ratio, resources, words } from './format.js';
import { html, useEffect, useState } from './html.js';
import { change, link, route } from './route.js';

export const logo = new URL('logo.svg', import.meta.url).href;

const icons = {
  overview: 'M4 18a9 9 0 1 1 16 0M12 14l4-5',
  topology: 'M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z',
  tasks: 'M12 3l8 4.5v9L12 21l-8-4.5v-9zM4 7.5l8 4.5l8-4.5M12 12v9',
  frameworks: 'M12 4l9 5l-9 5l-9-5zM3 15l9 5l9-5',
  agents: 'M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01',
  maintenance: 'M4 6h16v14H4zM4 11h16M8 3v5M16 3v5',
  roles: 'M10 5a8 8 0 1 0 9 9h-9zM14 3v7h7a7 7 0 0 0-7-7',
  usage: 'M4 20h16M7 16v-5M12 16V5M17 16V8',
  offers: 'M4 8h15M15 4l4 4l-4 4M20 16H5M9 12l-4 4l4 4',
  why: 'M12 3a9 9 0 1 0 .01 0M9.5 9.5a2.5 2.5 0 1 1 2.5 2.5v1.5M12 17h.01',
  plugins: 'M9 3v5M15 3v5M6 8h12v3a6 6 0 0 1-12 0zM12 17v4',
  jobs: 'M4 8h16v11H4zM9 8V5h6v3M4 13h16',
  volumes: 'M5 6c0-4 14-4 14 0s-14 4-14 0v12c0 4 14 4 14 0V6M5 12c0 4 14 4 14 0',
  deployments: 'M12 16V4M7 9l5-5l5 5M4 15v5h16v-5',
  queue: 'M9 6h11M9 12h11M9 18h11M4 6h1M4 12h1M4 18h1',
  cluster: 'M14 4h6v6M20 4l-9 9M18 14v6H4V6h6',
  search: 'M11 4a7 7 0 1 0 .01 0M16 16l5 5',
  good: 'M12 3a9 9 0 1 0 .01 0M8 12l3 3l5-6',
  bad: 'M12 4l9 16H3zM12 10v4M12 17h.01',
  theme: 'M20 14A8 8 0 1 1 10 4a7 7 0 0 0 10 10',
  folder: 'M3 5h6l2 3h10v11H3z',
  file: 'M6 3h8l4 4v14H6zM14 3v4h4',
};

export const Icon = ({ name }) => html`<svg class="icon" viewBox="0 0 24 24" aria-hidden="true"><path d=${icons[name]} /></svg>`;

// Head is the top of a page. Its children are the page's actions.
export function Head({ title, about, parent, state, children }) {
  useEffect(() => { document.title = `${title} · Mezzo`; }, [title]);
  return html`<div class="head">
    <div>
      ${parent && html`<a class="parent" href=${link([parent])}>‹ ${capital(parent)}</a>`}
      <div class="row"><h1>${title}</h1>${state && html`<${State} of=${state} />`}</div>
      ${about && html`<p>${about}</p>`}
    </div>
    <div class="actions">${children}</div>
  </div>`;
}

export const Card = ({ title, more, children }) => html`<section class="card">
  ${title && html`<div class="title"><h2>${title}</h2>${more}</div>`}${children}
</section>`;

export const Empty = ({ children }) => html`<p class="empty">${children}</p>`;

export const Notice = ({ tone = 'bad', children }) => html`<div class="notice ${tone}">
  <${Icon} name=${tone === 'good' ? tone : 'bad'} /><div>${children}</div>
</div>`;

// Waiting stands in for data that isn't there: not yet, or because of an error.
export const Waiting = ({ error }) => error
  ? html`<${Notice}>${error.message}<//>`
  : html`<p class="empty loading" aria-busy="true">Loading…</p>`;

export const Missing = ({ what }) => html`<${Head} title="No such ${what}" parent="${what}s" />
  <${Card}><${Empty}>The master doesn't know this ${what}, or you may not see it.<//><//>`;

// tones has the states of each color. Others are bad. An application can add its own.
export const tones = {
  good: ['running', 'healthy', 'active', 'ready'],
  busy: ['staging', 'starting', 'killing', 'recovering', 'draining', 'scheduled'],
  warn: ['disconnected', 'unhealthy', 'deactivated', 'drained', 'down'],
  plain: ['finished', 'killed', 'completed', 'offered', 'launched'],
};

export const tone = state => Object.keys(tones).find(t => tones[t].includes(words(state))) ?? 'bad';
export const State = ({ of }) => html`<span class="state ${tone(of)}">${capital(words(of))}</span>`;

// useNow returns the time, and renders the component again after each pause.
export function useNow(pause) {
  const [, set] = useState();
  useEffect(() => repeat(pause, () => set(Date.now())), []);
  return Date.now();
}

export function Ago({ at }) {
  const date = new Date(at);
  const past = useNow(5000) - date;
  if (!at || isNaN(past)) return '–';
  return html`<time datetime=${date.toISOString()} title=${date.toString()}>${past < 10_000 ? 'just now' : `${duration(past)} ago`}</time>`;
}

const width = x => `${Math.min(1, x) * 100}%`;

// Bar shows fractions. The numbers must also be there as text.
export const Bar = ({ used, offered = 0, mark }) => html`<span class="bar" aria-hidden="true">
  <i class="used" style=${{ width: width(used) }} /><i class="offered" style=${{ width: width(offered) }} />
  ${mark > 0 && html`<b style=${{ left: width(mark) }} />`}
</span>`;

// Capacity shows how the resources of the cluster or of an agent are used.
export const Capacity = ({ total, used, offered, reserved, idle }) => html`<div class="tiles">
  ${resources.filter(r => total[r.index] || r.index < 2).map(({ index: i, title, text }) => html`<section class="card tile">
    <h2>${title} <small>allocated</small></h2>
    <p><strong>${percent(ratio(used[i], total[i]))}</strong> ${text(used[i])} of ${text(total[i])}</p>
    <${Bar} used=${ratio(used[i], total[i])} offered=${ratio(offered[i], total[i])} />
    <dl>
      <div><dt>Offered</dt><dd>${text(offered[i])}</dd></div>
      <div><dt>Idle</dt><dd>${text(Math.max(0, idle[i]))}</dd></div>
      <div><dt>Reserved</dt><dd>${text(reserved[i])}</dd></div>
    </dl>
  </section>`)}
</div>`;

// Facts lists the properties of an object that have a value.
export const Facts = ({ of }) => html`<dl class="facts">
  ${Object.entries(of).filter(([, value]) => value).map(([name, value]) => html`<dt>${name}</dt><dd>${value}</dd>`)}
</dl>`;

export const code = text => text && html`<code>${text}</code>`;
export const chips = list => list?.length > 0 && html`<span class="chips">${list.map(text => html`<span>${text}</span>`)}</span>`;

// Tabs links to the parts of a page. tabs maps the last segment of each path to a title.
export const Tabs = ({ base, tabs, current }) => html`<nav class="tabs" aria-label="Parts of this page">
  ${Object.entries(tabs).map(([tab, title]) => html`<a href=${link([...base, tab])} aria-current=${tab === current ? 'page' : null}>${title}</a>`)}
</nav>`;

// Choice sets a parameter of the page. options maps values to titles; the first is the default, unless one is chosen.
export function Choice({ label, param, options, chosen }) {
  const current = chosen ?? route().params[param] ?? Object.keys(options)[0];
  return html`<div class="choice" role="group" aria-label=${label}>${Object.entries(options).map(([value, title]) => html`
    <button aria-pressed=${String(value === current)} onClick=${() => change({ [param]: value })}>${title}</button>`)}
  </div>`;
}

export const Search = ({ label }) => html`<label class="search"><${Icon} name="search" />
  <input type="search" aria-label=${label} placeholder=${label} maxlength="100" value=${route().params.q ?? ''}
    onInput=${e => change({ q: e.target.value })} /><kbd aria-hidden="true">/</kbd>
</label>`;

export const taskLink = t => html`<a href=${link(['tasks', t.framework.id, t.id])} title=${t.id}>${t.name || t.id}</a>`;
export const frameworkLink = f => html`<a href=${link(['frameworks', f.id])}>${f.name || f.id}</a>`;
export const agentLink = a => html`<a href=${link(['agents', a.id])}>${a.name || a.id}</a>`;
