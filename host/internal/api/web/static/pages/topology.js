// Every agent, filled with its tasks. A few agents are boxes with links; many are squares on a canvas.
import { capital, clock, count, percent, ratio, resources, sum } from '../format.js';
import { html, useEffect, useLayoutEffect, useRef, useState } from '../html.js';
import { useLive } from '../live.js';
import { Card, Choice, Empty, Head, Search, State, Waiting, agentLink, useNow } from '../parts.js';
import { change, link } from '../route.js';

const hues = ['#8f9bff', '#4fd1b0', '#f6b74f', '#f08bbd', '#5ec2f2', '#b4d65e', '#c79bf5', '#f7966b', '#d1b891'];
const gray = '#aab0bf';
const alarm = '#f8776f';
const health = new Map([['healthy', hues[1]], ['running', hues[4]], ['starting', hues[2]], ['unhealthy', alarm]]);
const hidden = 'Other use'; // executors, and tasks that the viewer may not see
const maxGroups = 400;
const collator = new Intl.Collator('en', { numeric: true });

// useColors returns the colors of the most common keys. A key keeps its color for as long as possible.
function useColors(agents, by) {
  const { current: colors } = useRef(new Map());
  const tasks = new Map();
  for (const a of agents) for (const b of a.blocks) if (b.tasks) tasks.set(b.key, (tasks.get(b.key) ?? 0) + b.tasks);
  const top = [...tasks.keys()].sort((a, b) => tasks.get(b) - tasks.get(a)).slice(0, hues.length).sort();
  for (const key of top.filter(key => !colors.has(`${by} ${key}`))) {
    const taken = [...colors].filter(([name]) => name.startsWith(by));
    const [old, hue] = taken.length < hues.length ? ['', hues[taken.length]] : taken.find(([name]) => !top.includes(name.slice(by.length + 1)));
    colors.delete(old);
    colors.set(`${by} ${key}`, hue);
  }
  const now = new Map(top.map(key => [key, by === 'health' ? health.get(key) : colors.get(`${by} ${key}`)]));
  return { color: key => now.get(key) ?? gray, legend: top.map(key => [key, tasks.get(key)]) };
}

const used = a => sum(a.blocks.map(b => b.amount));

function Box({ a, color, resource }) {
  return html`<div class="box">
    <div>${agentLink(a)}${a.state === 'active' ? html`<small>${resource.text(used(a))} of ${resource.text(a.total)}</small>` : html`<${State} of=${a.state} />`}</div>
    <div class="blocks">${a.blocks.map(b => {
      const name = b.task ? b.task.name || b.task.id : b.tasks ? count(b.tasks, 'task') : hidden;
      const label = [name, b.key, `${resource.title}: ${resource.text(b.amount)}`].filter(Boolean).join(' · ');
      return html`<a href=${link(b.task ? ['tasks', b.framework, b.task.id] : ['agents', a.id])} title=${label} aria-label=${label}
        style=${{ width: `${ratio(b.amount, a.total) * 100}%`, background: color(b.key) }}><span>${name}</span></a>`;
    })}</div>
  </div>`;
}

function draw(canvas, agents, color, size) {
  const across = Math.max(1, Math.floor(canvas.clientWidth / size));
  const height = Math.ceil(agents.length / across) * size;
  const side = size - Math.ceil(size / 10);
  const free = getComputedStyle(canvas).color;
  Object.assign(canvas, { width: canvas.clientWidth * devicePixelRatio, height: height * devicePixelRatio });
  const pen = canvas.getContext('2d');
  pen.scale(devicePixelRatio, devicePixelRatio);
  agents.forEach((a, i) => {
    const x = i % across * size;
    let y = Math.floor(i / across) * size + side;
    pen.fillStyle = a.state === 'active' ? free : alarm;
    pen.fillRect(x, y, side, -side);
    if (a.state !== 'active') return;
    const total = Math.max(a.total, used(a));
    for (const b of a.blocks) {
      const part = ratio(b.amount, total) * side;
      pen.fillStyle = color(b.key);
      pen.fillRect(x, y -= part, side, part);
    }
  });
}

// Squares draws agents again only if one of them, or look, has changed.
function Squares({ agents, color, size, look }) {
  const canvas = useRef();
  const drawn = useRef([]);
  useLayoutEffect(() => {
    const now = [look, size, agents.length, ...agents];
    if (now.some((x, i) => x !== drawn.current[i])) draw(canvas.current, agents, color, size);
    drawn.current = now;
  });
  const under = e => {
    const across = Math.floor(e.target.clientWidth / size);
    return e.offsetX < across * size && agents[Math.floor(e.offsetY / size) * across + Math.floor(e.offsetX / size)];
  };
  const describe = a => a ? `${a.name} · ${a.state} · ${count(sum(a.blocks.map(b => b.tasks)), 'task')} · ${percent(ratio(used(a), a.total))}` : '';
  return html`<canvas ref=${canvas} role="img" aria-label=${count(agents.length, 'agent')} onMouseMove=${e => { e.target.title = describe(under(e)); }}
    onClick=${e => { if (under(e)) location.hash = link(['agents', under(e).id]); }} />`;
}

// useScreen returns a value that changes with the size and the colors of the screen.
function useScreen() {
  const [changed, set] = useState(0);
  useEffect(() => {
    const stop = new AbortController();
    addEventListener('resize', e => set(e.timeStamp), { signal: stop.signal });
    matchMedia('(prefers-color-scheme: dark)').addEventListener('change', e => set(e.timeStamp), { signal: stop.signal });
    return () => stop.abort();
  }, []);
  return changed;
}

const groupTitle = name => capital(name.replace(/^os$/, 'OS').replace(/^os_version$/, 'OS version'));

function Groups({ data }) {
  const agents = Object.keys(data).filter(part => part.startsWith('agents')).flatMap(part => data[part]);
  const { color, legend } = useColors(agents, data.color);
  let groups = [...Map.groupBy(agents, a => a.group)].sort(([a], [b]) => !a - !b || collator.compare(a, b));
  if (groups.length > maxGroups) groups = [['', agents]];
  const look = [useScreen(), groups.length, ...legend.map(([key]) => key)].join();
  const size = Math.max(5, Math.min(32, Math.floor(Math.sqrt(300_000 / agents.length))));
  const density = data.detailed ? (agents.length > 16 ? 'compact' : '') : (groups.length > 20 ? 'dense tiny' : 'dense');
  if (!agents.length) return html`<${Card}><${Empty}>No agents to show.<//><//>`;
  return html`
    <ul class="legend">
      ${legend.map(([key, n]) => html`<li><i style=${{ background: color(key) }} /><span>${key === '*' ? '* (default role)' : key}</span><small>${count(n, 'task')}</small></li>`)}
      ${agents.some(a => a.blocks.some(b => color(b.key) === gray)) && html`<li><i style=${{ background: gray }} />${hidden}</li>`}
      ${!data.detailed && html`<li><i style=${{ background: alarm }} />Agent not active</li>`}<li><i />Free</li>
    </ul>
    <div class="groups ${density}">${groups.map(([name, members]) => {
      members.sort((a, b) => a.name.length - b.name.length || (a.name < b.name ? -1 : 1));
      const title = name ? html`<button onClick=${() => change({ q: `${data.group}=${name}` })}>${groupTitle(data.group)} ${name}</button>`
        : groups.length > 1 ? `No ${data.group}` : 'All agents';
      const about = html`<small>${count(members.length, 'agent')} · ${percent(ratio(sum(members.map(used)), sum(members.map(a => a.total))))}</small>`;
      return html`<${Card} key=${name} title=${title} more=${about}><div class="boxes">
        ${data.detailed ? members.map(a => html`<${Box} key=${a.id} a=${a} color=${color} resource=${resources[data.resource]} />`)
          : html`<${Squares} agents=${members} color=${color} size=${size} look=${look} />`}
      </div><//>`;
    })}</div>`;
}

// Slider chooses a time. since is where the master's history begins.
function Slider({ since, at }) {
  const now = useNow(1000);
  const seconds = Math.max(1, Math.min(3600, Math.floor((now - since) / 1000)));
  const text = at ? clock(at) : 'Now';
  return html`<div class="slider">
    <small>${clock(now - seconds * 1000)}</small>
    <input type="range" aria-label="Time" aria-valuetext=${text} min=${-seconds} max="0" value=${at ? Math.round((at - now) / 1000) : 0}
      onInput=${e => change({ at: e.target.value < 0 && Math.max(since, now + e.target.value * 1000) })} />
    <b>${text}</b><button class="button" disabled=${!at} onClick=${() => change({ at: '' })}>Back to now</button>
  </div>`;
}

const Select = ({ label, param, value, options }) => html`<label class="row"><small>${label}</small>
  <select class="button" value=${value} onChange=${e => change({ [param]: e.target.value })}>
    ${options.map(([name, title]) => html`<option value=${name}>${title}</option>`)}
  </select></label>`;

const when = ms => new Date(Number(ms)).toLocaleString([], { hourCycle: 'h23' });

export function Topology({ params: { q, group, color, resource = 'cpus', at } }) {
  const { data, error } = useLive('topology', { q, group, color, resource, at });
  return html`<${Head} title="Topology" about="Every agent, filled with its tasks." />
    <${Card}>
      <div class="tools">
        <${Search} label="Search agents" />
        ${data?.groups.length > 0 && html`<${Select} label="Group" param="group" value=${data.group} options=${data.groups.map(g => [g, groupTitle(g)])} />`}
        <${Select} label="Size" param="resource" value=${resource} options=${resources.map(r => [r.name, r.title])} />
        <div class="row"><small>Color</small><${Choice} label="Color" param="color" options=${{ framework: 'Framework', role: 'Role', health: 'Health' }} /></div>
      </div>
      ${data && html`<${Slider} since=${data.since} at=${Number(at)} />`}
    <//>
    ${!data ? html`<${Waiting} error=${error} />`
      : at && at < data.since ? html`<${Card}><${Empty}>No history for ${when(at)}. It begins at ${when(data.since)}.<//><//>`
      : html`<${Groups} data=${data} />`}`;
}
