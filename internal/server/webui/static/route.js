// Addresses. Everything that selects what a page shows is in its address, so that it can be shared.

// query encodes parameters, without the empty ones.
export function query(params) {
  const text = new URLSearchParams(Object.entries(params ?? {}).filter(([, value]) => value)).toString();
  return text && `?${text}`;
}

// link returns the address of a page. path is a list of segments.
export const link = (path, params) => `#/${path.map(encodeURIComponent).join('/')}${query(params)}`;

// route returns the path and the parameters of the current page.
export function route() {
  const [, path, params] = location.hash.match(/^#?!?([^?]*)(.*)/s);
  try {
    return { path: path.split('/').filter(Boolean).map(decodeURIComponent), params: Object.fromEntries(new URLSearchParams(params)) };
  } catch {
    return { path: [], params: {} };
  }
}

// change changes parameters of the current page. A table goes back to its first page.
export function change(params) {
  const now = route();
  history.replaceState(null, '', link(now.path, { ...now.params, page: '', ...params }));
  dispatchEvent(new Event('hashchange'));
}

// fromMesos returns where a bookmark of Mesos's web UI leads, or nothing if the address is the same here.
export function fromMesos({ path, params }) {
  const [page, agent, part, framework, , executor, , task] = path;
  if (page === 'slaves') return link(['agents', ...path.slice(1)], params);
  if (page !== 'agents' || part !== 'frameworks') return;
  if (task) return link(['tasks', framework, task, 'files']);
  if (path.at(-1) === 'browse') return link(['agents', agent, 'browse'], { path: sandbox(framework, executor) });
  return link(['agents', agent, 'executors'], { framework, executor });
}

// sandbox returns the path of an executor's sandbox on its agent.
export const sandbox = (framework, executor) => `/frameworks/${framework}/executors/${executor}/runs/latest`;
