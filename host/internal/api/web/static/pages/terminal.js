import { html, useEffect, useRef, useState } from '../html.js';
import { useMay } from '../live.js';
import { Card, Empty, Notice } from '../parts.js';
import { shell } from '../shell.js';

// open puts a terminal into an element until the signal ends.
async function open(element, signal) {
  const [xterm, { FitAddon }] = await Promise.all([import('../lib/xterm.js'), import('../lib/xterm-fit.js')]);
  signal.throwIfAborted();
  const style = name => getComputedStyle(element).getPropertyValue(name);
  const terminal = new xterm.Terminal({
    fontFamily: style('--mono'), fontSize: 13, minimumContrastRatio: 4.5, theme: { background: style('--screen'), foreground: style('color') },
  });
  const fit = new FitAddon();
  const sizes = new ResizeObserver(() => fit.fit());
  terminal.loadAddon(fit);
  terminal.attachCustomKeyEventHandler(e => !(e.key === 'Tab' && e.shiftKey));
  terminal.open(element);
  fit.fit();
  sizes.observe(element);
  signal.addEventListener('abort', () => {
    sizes.disconnect();
    terminal.dispose();
  });
  return terminal;
}

function Screen({ task }) {
  const element = useRef();
  const [problem, set] = useState();
  useEffect(() => {
    const stop = new AbortController();
    open(element.current, stop.signal).then(async terminal => {
      await shell(terminal, task, stop.signal, set);
      terminal.options.disableStdin = true;
      terminal.write('\r\n[The shell has ended.]');
    }).catch(set);
    return () => stop.abort();
  }, []);
  return html`${problem && html`<${Notice}>${problem.message}<//>`}<div class="screen"><div ref=${element} /></div>`;
}

export function Terminal({ task }) {
  const [opened, set] = useState(false);
  const may = useMay('shell', { framework: task.framework.id, task: task.id });
  if (!opened && (task.ended || !task.container)) return html`<${Card}><${Empty}>Only a running task can have a terminal.<//><//>`;
  return html`<${Card}>
    <link rel="stylesheet" href=${new URL('../lib/xterm.css', import.meta.url).href} />
    <div class="tools">
      <small>${may.reason ? `Not allowed: ${may.reason}` : "A shell in the task's container. It ends when you leave this page. Shift+Tab moves the focus out."}</small>
      <button class="button" disabled=${!opened && !may.allowed} onClick=${() => set(!opened)}>${opened ? 'Close the shell' : 'Open a shell'}</button>
    </div>
    ${opened && html`<${Screen} task=${task} />`}
  <//>`;
}
