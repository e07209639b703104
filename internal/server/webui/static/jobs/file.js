// A job's current version as a job file.
import { html } from '../html.js';
import { Card, Waiting } from '../parts.js';
import { pathOf, useData } from './data.js';

function save(name, text) {
  const href = URL.createObjectURL(new Blob([text]));
  Object.assign(document.createElement('a'), { href, download: `${name.replaceAll('/', '-')}.hcl` }).click();
  URL.revokeObjectURL(href);
}

export function File({ job }) {
  const { data, error } = useData(pathOf('file', job.name), job.version);
  if (!data) return html`<${Waiting} error=${error} />`;
  return html`<${Card}>
    <div class="tools">
      <small>Version ${data.version}, without the settings that have their defaults. <code>mezzo job run</code> takes this file.</small>
      <button class="button" onClick=${() => save(job.name, data.hcl)}>Download</button>
    </div>
    <pre class="source" tabindex="0" role="region" aria-label="Job file">${data.hcl}</pre>
  <//>`;
}
