// The dialog that finds anything.
import { Dialog } from './action.js';
import { html, useContext, useState } from './html.js';
import { Jobs, useAllTeams } from './jobs.js';
import { stateOf } from './jobs/status.js';
import { atTeam } from './jobs/team.js';
import { step } from './keyboard.js';
import { useLive } from './live.js';
import { Empty, Icon } from './parts.js';
import { link } from './route.js';

const Result = ({ path, url, name, children }) => html`<a href=${url ?? link(path)}><${Icon} name=${path[0]} /><span>${name}</span><small>${children}</small></a>`;

const mostOfAKind = 5;

// rank is 0 for the name that was typed, 1 for a name with all its words, and 2 if only something else can match, such as an ID.
function rank(name, q) {
  const [text, words] = [name.toLowerCase(), q.toLowerCase().split(' ')];
  return text === words.join(' ') ? 0 : words.every(word => text.includes(word)) ? 1 : 2;
}

// useAtMaster returns the results of a kind that the master searches. Enter must not open a result of the previous search.
function useAtMaster(kind, q, about) {
  const { data, stale } = useLive(kind, { q });
  return (data?.rows ?? []).filter(x => !stale || rank(x.name, q) < 2).map(x => ({
    path: x.framework ? [kind, x.framework.id, x.id] : [kind, x.id], name: x.name || x.id, children: `${x.state} ${about(x)}`,
  }));
}

// useAtSchedulers returns the teams' jobs or volumes whose names match.
const useAtSchedulers = (kind, q, describe) => useAllTeams(`/v1/${kind}`, useContext(Jobs).shownHere).rows
  .filter(x => rank(x.name, q) < 2).map(x => {
    const { page, about } = describe(x);
    return { path: [kind], url: atTeam(x.team, page), name: x.name, children: `${about}, team ${x.team}` };
  });

function Found({ q }) {
  const kinds = [
    useAtSchedulers('jobs', q, j => ({ page: link(['jobs', j.name]), about: `${stateOf(j)} job` })),
    useAtSchedulers('volumes', q, v => ({ page: link(['volumes'], { q: v.name }), about: `volume on ${v.host}` })),
    useAtMaster('frameworks', q, () => 'framework'),
    useAtMaster('agents', q, () => 'agent'),
    useAtMaster('tasks', q, t => `task${t.id === t.name ? '' : ` …${t.id.slice(-8)}`} on ${t.agent.name || t.agent.id}`),
  ];
  const best = results => results.toSorted((a, b) => rank(a.name, q) - rank(b.name, q));
  return best(kinds.flatMap(results => best(results).slice(0, mostOfAKind))).map(result => html`<${Result} ...${result} />`);
}

export function Finder({ pages, close }) {
  const [q, set] = useState('');
  const pressed = e => {
    const by = { ArrowDown: 1, ArrowUp: -1 }[e.key];
    if (by) step('.finder input, .finder a', by);
    else if (e.key === 'Enter' && e.target.matches('input')) document.querySelector('.finder a')?.click();
    else return;
    e.preventDefault();
  };
  return html`<${Dialog} label="Find" onClose=${close}><div class="finder" onKeyDown=${pressed}>
    <input aria-label="Find" placeholder="Find a job, volume, task, framework, agent or page" maxlength="100"
      onInput=${e => set(e.target.value)} />
    <div class="results" onClick=${close}>
      ${pages.filter(p => p.name.includes(q.toLowerCase())).map(p => html`
        <${Result} path=${[p.name]} url=${p.url} name=${p.title}><kbd>g</kbd> <kbd>${p.key}</kbd><//>`)}
      ${q && html`<${Found} q=${q} />`}
      <${Empty}>Nothing matches.<//>
    </div>
    <p class="hint">In tables, <kbd>/</kbd> searches, <kbd>j</kbd> and <kbd>k</kbd> move, and <kbd>Enter</kbd> opens.</p>
  </div><//>`;
}
