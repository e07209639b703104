// A job's history.
import { capital, count } from '../format.js';
import { html, useState } from '../html.js';
import { Ago, Card } from '../parts.js';
import { rollBack } from './change.js';
import { brief, digestsOf } from './status.js';

const mostChanges = 100;

// Change shows a line such as `count: 2 -> 3`. If a value has an arrow of its own, the line stays as it is.
function Change({ line }) {
  const [, setting, before, after] = line.split(' -> ').length === 2 && line.match(/^(.*?): (.*) -> (.*)$/s) || [];
  return html`<li>${setting ? html`<code>${setting}</code><div><del class="bad">${before}</del> → <ins class="good">${after}</ins></div>` : html`<code>${line}</code>`}</li>`;
}

function Settings({ spec }) {
  const [open, set] = useState(false);
  return html`<details onToggle=${e => set(e.target.open)}><summary>All settings</summary>${open && html`<pre>${JSON.stringify(spec, null, 2)}</pre>`}</details>`;
}

function Version({ job, version: { number, time, author, reason, spec, changes = [] }, before, ask, refusal }) {
  const marks = html`${number === job.version && html`<span class="state busy">Current</span>`} ${number === job.stable && html`<span class="state good">Stable</span>`}`;
  const digests = digestsOf([spec, ...spec.task.containers ?? []].map(({ task }) => [task.image, task.image_digest]));
  return html`<${Card} title=${html`Version ${number} ${marks}`}
    more=${number < job.version && html`<button class="button" title=${refusal} disabled=${Boolean(refusal)}
      onClick=${() => ask(rollBack(job, number))}>Roll back to ${number}</button>`}>
    <div class="version">
      <p>${capital(brief(reason))}${author && ` by ${brief(author)}`}, <${Ago} at=${time} />.
        ${before && (changes.length ? ` Compared with version ${before.number}:` : ` It has the same settings as version ${before.number}.`)}</p>
      ${changes.length > 0 && html`<ul class="changes">${changes.slice(0, mostChanges).map(line => html`<${Change} line=${line} />`)}</ul>`}
      ${changes.length > mostChanges && html`<p>And ${count(changes.length - mostChanges, 'more change')}.</p>`}
      ${digests && html`<p class="digests">${digests}</p>`}
      <${Settings} spec=${spec} />
    </div>
  <//>`;
}

export const Versions = ({ history, ...rest }) => history.map((version, n) => html`
  <${Version} key=${version.number} version=${version} before=${history[n - 1]} ...${rest} />`).reverse();
