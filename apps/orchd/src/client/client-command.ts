import type { Command } from 'commander';
import { print } from '../cli/output.js';
import { connect, DEFAULT_URL, type ConnectionFlags } from './connection.js';
import type { ServiceClient } from './service-client.js';

/** What the action of a client command receives, followed by the command's operands. */
export interface ClientContext<Flags = object> {
  /** Keyed by the camelCase name of each flag that was given. */
  readonly flags: Flags;
  readonly service: ServiceClient;
  readonly isJson: boolean;
  /** Prints `data` as JSON with `--json`, and the text otherwise. */
  readonly answer: (data: unknown, text: () => string) => void;
}

type ClientAction = (context: ClientContext<never>, ...operands: never[]) => Promise<void>;

/** Makes `command` a client of a running service: adds the flags that all of them share, and the action. */
export function clientCommand(command: Command, action: ClientAction): Command {
  return command
    .optionsGroup('Common options:')
    .option('--url <url>', `address of the service (default: ORCHD_URL, or ${DEFAULT_URL})`)
    .option('--token <token>', 'API token; prefer ORCHD_API_TOKEN, which does not appear in the process list')
    .option('--json', 'print the result as JSON')
    .optionsGroup('Options:')
    .action(() => {
      const flags = command.optsWithGlobals<ConnectionFlags & { json?: true }>();
      const isJson = flags.json === true;
      const answer: ClientContext['answer'] = (data, text) => print(isJson ? `${JSON.stringify(data)}\n` : text());
      const context = { flags, service: connect(flags, process.env), isJson, answer };
      return action(context as ClientContext<never>, ...(command.processedArgs as never[]));
    });
}
