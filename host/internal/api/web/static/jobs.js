// Where the pages of jobs are. If the cluster lists its job schedulers, this master shows the pages. Otherwise, it links to a scheduler's.
import { request } from './api.js';
import { createContext, html, useContext, useEffect } from './html.js';
import { urlOf } from './jobs/data.js';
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
