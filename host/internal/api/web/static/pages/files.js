// Sandboxes and logs.
import { at, call, fromBase64, repeat, usePoll } from '../api.js';
import { bytes } from '../format.js';
import { html, useEffect, useLayoutEffect, useRef, useState } from '../html.js';
import { readable } from '../jobs/search.js';
import { Ago, Card, Empty, Icon, Waiting, code } from '../parts.js';
import { link, route } from '../route.js';
import { Pager, Table, pageSize } from '../table.js';
import { LogLevel } from './diagnosis.js';

const piece = 64 * 1024; // the most that one call reads
const maxLines = 2000;

// tail returns a function that reads what is new in a file, and returns the end of the file. If the file grows faster
// than anybody can read, it skips ahead.
function tail(agent, path) {
  const decoder = new TextDecoder();
  let offset = 0;
  let text = '';
  return async signal => {
    const read = async from => (await (await call(at(agent, '/api/v1'), 'READ_FILE', { path, offset: from, length: piece }, { signal })).json()).read_file;
    let file = await read(offset);
    if (file.size < offset || file.size - offset > 2 * piece) { // if it has shrunk, it was rotated
      const from = Math.max(0, file.size - piece);
      file = await read(from);
      text += from > offset ? `\n[${bytes(from - offset)} skipped]\n` : '';
      offset = from;
    }
    const data = fromBase64(file.data);
    offset += data.length;
    text = (text + decoder.decode(data, { stream: true })).slice(-4 * piece).split('\n').slice(-maxLines).join('\n');
    return { text: readable(text), size: Number(file.size), partial: new Blob([text]).size + 4 < offset };
  };
}

// Log follows a file of an agent, or of the master. It pauses while the reader has scrolled up. If the file is a link to a
// folder, it goes to the address asFolder.
export function Log({ agent, path, asFolder, missing = "This file doesn't exist, or you may not read it.", children }) {
  const [read] = useState(() => tail(agent, path));
  const [{ text, size, partial, error }, set] = useState({});
  const [following, follow] = useState(true);
  const box = useRef();
  useEffect(() => {
    if (following) return repeat(500, signal => read(signal).then(set, error => signal.aborted || set({ error })));
  }, [following]);
  useLayoutEffect(() => {
    if (following) box.current?.scrollTo(0, box.current.scrollHeight);
  }, [text, following]);
  useLayoutEffect(() => {
    if (asFolder && error?.message.includes('a directory')) location.replace(asFolder);
  }, [error]);
  const scrolled = ({ target }) => follow(target.scrollHeight - target.scrollTop - target.clientHeight < 30);
  return html`<${Card}>
    <div class="tools">${children}${text !== undefined && html`<div class="row">
      <small>${partial && 'The end of '}${bytes(size)}</small>
      <button class="button" onClick=${() => follow(!following)}>${following ? 'Pause' : 'Follow'}</button>
      <a class="button" href=${at(agent, '/files/download', { path })} download="">Download</a>
    </div>`}</div>
    ${text !== undefined ? html`<pre class="log" ref=${box} tabindex="0" role="region" aria-label="End of the file" onScroll=${scrolled}>${text || 'Nothing has been written yet.'}</pre>`
      : error?.status === 404 ? html`<${Empty}>${missing}<//>` : html`<${Waiting} error=${error} />`}
  <//>`;
}

export const DaemonLog = ({ agent }) => html`<${Log} agent=${agent} path=${agent ? '/slave/log' : '/master/log'}
  missing="There is no log file. To write one, set file in the configuration's log block."><h2>Log</h2><${LogLevel} agent=${agent} /><//>`;

const here = params => link(route().path, { path: route().params.path, ...params });
const isFolder = file => file.mode.startsWith('d');

function fileLink(dir, file) {
  const name = file.path.split('/').at(-1);
  const href = here(isFolder(file) ? { dir: `${dir}/${name}` } : { dir, file: name });
  return html`<a href=${href}><${Icon} name=${isFolder(file) ? 'folder' : 'file'} /> ${name}</a>`;
}

function Folder({ agent, root, dir }) {
  const { data, error } = usePoll(at(agent, '/files/browse', { path: root + dir }), 5000);
  if (error?.status === 404) return html`<${Empty}>This folder doesn't exist, or you may not read it.<//>`;
  if (!data) return html`<${Waiting} error=${error} />`;
  const page = Number(route().params.page) || 0;
  const rows = data.toSorted((a, b) => isFolder(b) - isFolder(a) || (a.path < b.path ? -1 : 1)).slice(page * pageSize, (page + 1) * pageSize);
  return html`<${Table} label="Files" rows=${rows} empty="This folder is empty." columns=${[
    { title: 'Name', cell: f => fileLink(dir, f) },
    { title: 'Mode', from: 'medium', cell: f => code(f.mode) },
    { title: 'Links', kind: 'number', from: 'wide', cell: f => f.nlink },
    { title: 'Owner', from: 'medium', cell: f => `${f.uid}:${f.gid}` },
    { title: 'Size', kind: 'number', cell: f => isFolder(f) ? '–' : bytes(f.size) },
    { title: 'Changed', kind: 'number', cell: f => html`<${Ago} at=${f.mtime * 1000} />` },
  ]} /><${Pager} total=${data.length} page=${page} noun="file" />`;
}

export function Files({ agent, root }) {
  const { dir = '', file } = route().params;
  const crumbs = html`<nav class="crumbs" aria-label="Folders">
    ${dir.split('/').map((name, i, all) => html`<a href=${here({ dir: all.slice(0, i + 1).join('/') })}>${name || 'Sandbox'}</a> / `)}${file}
  </nav>`;
  const path = `${root}${dir}/${file}`;
  return file ? html`<${Log} key=${path} agent=${agent} path=${path} asFolder=${here({ dir: `${dir}/${file}` })}>${crumbs}<//>`
    : html`<${Card}><div class="tools">${crumbs}</div><${Folder} agent=${agent} root=${root} dir=${dir} /><//>`;
}
