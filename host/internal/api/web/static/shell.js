// A shell in a task's container, through the same calls as `mezzo exec`.
import { at, call, fromBase64 } from './api.js';
import { query } from './route.js';

const piece = 16 * 1024;
const ttyInfo = terminal => ({ window_size: { rows: terminal.rows, columns: terminal.cols } });

// records yields the messages of a RecordIO stream. Their data is in Base64, so a character is a byte.
async function* records(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream('latin1')).getReader();
  for (let text = ''; ;) {
    const start = text.indexOf('\n') + 1;
    const end = start + Number(text.slice(0, start));
    if (start > 0 && end <= text.length) {
      yield JSON.parse(text.slice(start, end));
      text = text.slice(end);
      continue;
    }
    const { value, done } = await reader.read();
    if (done) return;
    text += value;
  }
}

function record(input) {
  const text = JSON.stringify({ type: 'ATTACH_CONTAINER_INPUT', attach_container_input: input });
  return `${text.length}\n${text}`;
}

// sendInput passes on what is typed.
function sendInput(terminal, agent, id, signal, fail) {
  const socket = new WebSocket(`/ui/input${query({ agent })}`);
  const opened = new Promise(done => { socket.onopen = done; }).then(() => socket.send(record({ type: 'CONTAINER_ID', container_id: id })));
  const send = io => opened.then(() => socket.send(record({ type: 'PROCESS_IO', process_io: io })));
  const heartbeat = setInterval(() => send({ type: 'CONTROL', control: { type: 'HEARTBEAT', heartbeat: {} } }), 30_000);
  socket.onmessage = e => fail(new Error(e.data));
  socket.onerror = () => fail(new Error("The keyboard isn't connected. A proxy in front of the master must allow WebSockets."));
  socket.onclose = () => clearInterval(heartbeat);
  signal.addEventListener('abort', () => socket.close());
  terminal.onResize(() => send({ type: 'CONTROL', control: { type: 'TTY_INFO', tty_info: ttyInfo(terminal) } }));
  terminal.onData(text => {
    const data = new TextEncoder().encode(text);
    for (let i = 0; i < data.length; i += piece) {
      send({ type: 'DATA', data: { type: 'STDIN', data: btoa(String.fromCharCode(...data.subarray(i, i + piece))) } });
    }
  });
}

// shell connects a terminal with a new shell, and returns when that has ended. The signal kills it.
export async function shell(terminal, task, signal, fail) {
  const url = at(task.agent.id, '/api/v1');
  const id = { value: `exec-${crypto.getRandomValues(new Uint32Array(3)).join('-')}`, parent: task.container };
  const output = await call(url, 'LAUNCH_NESTED_CONTAINER_SESSION', {
    container_id: id,
    container: { type: 'MESOS', tty_info: ttyInfo(terminal) },
    command: {
      value: 'export LANG="${LANG:-C.UTF-8}"; command -v bash >/dev/null && exec bash; exec sh',
      environment: { variables: [{ name: 'TERM', value: 'xterm-256color' }, { name: 'PROMPT_DIRTRIM', value: '1' }] }, // a sandbox has a long path
    },
  }, { signal, headers: { Accept: 'application/recordio', 'Message-Accept': 'application/json' } });
  sendInput(terminal, task.agent.id, id, signal, fail);
  terminal.focus();
  for await (const { data } of records(output)) {
    if (data?.data) await new Promise(done => terminal.write(fromBase64(data.data), done));
  }
}
