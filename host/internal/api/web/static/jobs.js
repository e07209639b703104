// Where the pages of jobs are. If the cluster lists its job schedulers, this master shows the pages. Otherwise, it links to a scheduler's.
import { request } from './api.js';
import { createContext, html, useContext, useEffect, useState } from './html.js';
import { team, urlOf } from './jobs/data.js';
import { atTeam, jobPages } from './jobs/team.js';
import { Icon } from './parts.js';
import { link, query, route } from './route.js';

// Jobs has shownHere, and a function that adds a scheduler's pages to the menu.
export const Jobs = createContext({});

export const isJobPage = name => Object.hasOwn(jobPages, name);

// isScheduler reports whether a framework's URL is that of a team's jobs.
export const isScheduler = url => url.endsWith('#/jobs');

// atScheduler returns the address of a page at the scheduler that the viewer has come across, if there is one.
export const atScheduler = (url, page) => url && isJobPage(page) && url.replace(/#.*/, link([page]));

// JobButton leads from a task to its job, or from a framework to its team's jobs.
export function JobButton({ url, task }) {
  const { shownHere, remember } = useContext(Jobs);
  const { hostname, host, searchParams } = new URL(url);
  // A tenant chooses the URL, so the menu gets only one on this machine.
  useEffect(() => { if (hostname === location.hostname) remember(url); }, [url]);
  const title = task ? 'Job' : 'Jobs';
  const job = task?.labels.find(l => l.startsWith('mezzo.job='))?.replace('mezzo.job=', '');
  const page = job ? link(['jobs', job]) : `#/jobs${query({ task: task?.id })}`;
  return shownHere ? html`<a class="button" href=${atTeam(searchParams.get('team'), page)}><${Icon} name="jobs" />${title} <small>${job}</small></a>`
    : html`<a class="button" href=${url.replace(/#.*/, () => page)} rel="noreferrer"><${Icon} name="cluster" />${title}<small>${host}</small></a>`;
}

// enterFromScheduler begins at the jobs if a scheduler has sent the browser here.
export function enterFromScheduler() {
  const params = new URLSearchParams(location.search);
  if (params.has('jobs')) history.replaceState(null, '', atTeam(params.get('team'), location.hash || '#/jobs'));
}

// useLanding takes a team's people to their jobs if the address names no page. Administrators stay at the overview, and so does
// everybody while no scheduler answers.
export function useLanding(session, path) {
  const due = Boolean(session?.jobs) && path.length === 0;
  useEffect(() => {
    if (!due) return;
    request(urlOf('/v1/teams')).then(response => response.json()).then(({ teams }) => {
      if (teams.some(t => t.joined) && route().path.length === 0) location.replace(link(['jobs']));
    }, () => {});
  }, [due]);
}

// useAllTeams reads a list once for each team that the viewer may see, beginning with the page's team. It returns the rows that it has
// so far, each with its team, and a state: "reading", "complete" or "incomplete". It reads nothing unless it's wanted.
export function useAllTeams(path, wanted) {
  const [result, set] = useState({ rows: [], state: 'reading' });
  useEffect(() => {
    if (!wanted) return;
    const stop = new AbortController();
    readAllTeams(path, stop.signal, set).catch(() => set(old => ({ ...old, state: 'incomplete' })));
    return () => stop.abort();
  }, [path, wanted]);
  return result;
}

async function readAllTeams(path, signal, set) {
  const read = async url => (await request(url, { signal })).json();
  const names = (await read(urlOf('/v1/teams'))).teams.map(t => t.name).sort((a, b) => (b === team()) - (a === team()));
  let rows = [];
  let state = 'complete';
  for (const name of names) {
    try {
      rows = rows.concat((await read(urlOf(path, { team: name })) ?? []).map(row => ({ ...row, team: name })));
    } catch {
      state = 'incomplete';
    }
    signal.throwIfAborted();
    set({ rows, state: 'reading' });
  }
  set({ rows, state });
}
