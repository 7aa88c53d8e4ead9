import { bareText, environmentText, OrchdError } from '@orchd/storage/settings';
import {
  BadArguments,
  CLIENT_EXIT,
  commandHelp,
  readArguments,
  type ClientExit,
  type Command,
  type Given,
  type Output,
  type ReadArguments,
} from './command.js';
import { completionFor } from './completion.js';
import { ENQUEUE } from './enqueue-command.js';
import { JOB_COMMANDS } from './job-commands.js';
import { QUEUE_COMMANDS } from './queue-commands.js';
import { REPORT_COMMANDS } from './report-commands.js';
import { SCHEDULE_COMMANDS } from './schedule-commands.js';
import { NoService, ServiceClient, ServiceRefusal } from './service-client.js';
import { TOP } from './top-command.js';

const COMMANDS: readonly Command[] = [...JOB_COMMANDS, ...QUEUE_COMMANDS, ...REPORT_COMMANDS, ...SCHEDULE_COMMANDS, ENQUEUE, TOP];
const DEFAULT_URL = 'http://127.0.0.1:8080';

interface Streams {
  readonly stdout: NodeJS.WritableStream;
  readonly stderr: NodeJS.WritableStream;
}

/** `orchd jobs ...`, `orchd pause ...` and so on: talks to a running service. Resolves with the exit code. */
export async function clientCommand(argv: readonly string[], streams: Streams, env: NodeJS.ProcessEnv = process.env): Promise<ClientExit> {
  const complain = (problem: string): void => void streams.stderr.write(`orchd: ${problem}\n`);
  if (argv[0] === 'completion') {
    const script = completionFor(argv[1], COMMANDS);
    if (script === undefined) complain('completion: say bash or zsh');
    else streams.stdout.write(script);
    return script === undefined ? CLIENT_EXIT.badArguments : CLIENT_EXIT.done;
  }
  const command = COMMANDS.find(({ name }) => name.split(' ').every((word, i) => word === argv[i]));
  if (command === undefined) {
    const names = COMMANDS.filter(({ name }) => name.startsWith(`${argv[0]} `)).map(({ name }) => name);
    if (argv[1] === '--help' || argv[1] === '-h') {
      streams.stdout.write(names.map((name) => `orchd ${name} --help\n`).join(''));
      return CLIENT_EXIT.done;
    }
    complain(`say which: ${names.join(', ')}`);
    return CLIENT_EXIT.badArguments;
  }
  try {
    const read = readArguments(command, argv.slice(command.name.split(' ').length));
    if (read.flags.help !== true) return await command.run(given(read, streams, env));
    streams.stdout.write(commandHelp(command));
    return CLIENT_EXIT.done;
  } catch (error) {
    const isArgument = error instanceof BadArguments || error instanceof OrchdError;
    if (!isArgument && !(error instanceof NoService) && !(error instanceof ServiceRefusal)) throw error;
    complain(isArgument ? `${command.name}: ${error.message} (see orchd ${command.name} --help)` : error.message);
    if (isArgument) return CLIENT_EXIT.badArguments;
    if (error instanceof NoService) return CLIENT_EXIT.noService;
    if (error.status === 400) return CLIENT_EXIT.badArguments;
    return error.status === 401 ? CLIENT_EXIT.noPermission : CLIENT_EXIT.refused;
  }
}

function given({ operands, flags }: ReadArguments, streams: Streams, env: NodeJS.ProcessEnv): Given {
  const text = (flag: string): string | undefined => {
    const value = flags[flag];
    return typeof value === 'string' ? bareText(value) : undefined;
  };
  // Of several tokens, for a change of them, the first is the new one.
  const token = (text('token') ?? bareText(environmentText(env, 'ORCHD_API_TOKEN', true) ?? ''))
    .split(',')[0]!
    .replaceAll(/[\s\p{Cf}]/gu, '');
  if (/[^!-~]/.test(token)) throw new BadArguments('the token has a character that is not ASCII');
  const url = text('url') ?? bareText(environmentText(env, 'ORCHD_URL') ?? '');
  return {
    operands,
    text,
    has: (flag) => flags[flag] !== undefined,
    service: new ServiceClient(serviceUrl(url || DEFAULT_URL), token),
    output: output(flags.json === true, streams),
  };
}

/** `localhost:8080` is meant as http. */
function serviceUrl(text: string): string {
  const url = /^https?:\/\//i.test(text) ? text : `http://${text}`;
  if (!URL.canParse(url)) throw new BadArguments(`--url must be an address such as ${DEFAULT_URL}`);
  return url.replace(/\/+$/, '');
}

function output(isJson: boolean, { stdout, stderr }: Streams): Output {
  return {
    isJson,
    answer: (data, text) => void stdout.write(isJson ? `${JSON.stringify(data)}\n` : text()),
    tell: (line) => void stderr.write(`orchd: ${line}\n`),
  };
}
