import { OrchdError } from '@orchd/storage/settings';
import { Command, CommanderError, type ErrorOptions, type Option, type ParseOptionsResult } from 'commander';
import { EXIT, exitCodeOf } from '../life-cycle/exit-codes.js';
import { CommandError, UsageError } from './command-error.js';
import { checkArgumentEncoding } from './input.js';
import { flushOutput, report } from './output.js';

/** A flag as it was written on the command line. */
interface FlagUse {
  readonly option: Option;
  readonly value: string | undefined;
}

/**
 * A commander command that follows orchd's conventions. Errors are single lines that never repeat a secret, exit codes follow sysexits(3), and
 * a flag is rejected if it is repeated or if another flag takes the place of its value.
 */
export class CliCommand extends Command {
  /** The flags that this command has parsed, in order and including repeats. */
  readonly flagUses: FlagUse[] = [];
  /** The subcommand that is being parsed or run. It is tracked on the root, which reports the errors. */
  #current: CliCommand = this;

  constructor(name?: string) {
    super(name);
    this.exitOverride().enablePositionalOptions().helpCommand(false).helpOption('-h, --help', 'show this help');
  }

  /** The words that select this command, such as `jobs list`. */
  get path(): string {
    return this.#lineage()
      .slice(1)
      .map((command) => command.name())
      .join(' ');
  }

  /** Runs the command that `argv` selects, and sets `process.exitCode` if it fails. */
  async run(argv: readonly string[]): Promise<void> {
    this.hook('preAction', () => {
      this.#current.#checkFlagUses(argv);
      checkArgumentEncoding(argv);
    });
    try {
      await this.parseAsync(argv, { from: 'user' });
    } catch (error) {
      process.exitCode = this.#current.#reportFailure(error);
    }
    await flushOutput();
  }

  override createCommand(name?: string): CliCommand {
    return new CliCommand(name);
  }

  override parseOptions(argv: string[]): ParseOptionsResult {
    this.#lineage()[0]!.#current = this;
    for (const option of this.options) {
      this.on(`option:${option.name()}`, (value?: string | null) => this.flagUses.push({ option, value: value ?? undefined }));
    }
    return super.parseOptions(argv);
  }

  /** Commander quotes the argument that it rejects, which may be a token or a URL with a password. */
  override error(message: string, { code }: ErrorOptions = {}): never {
    if (code === 'commander.excessArguments' && this.commands.length > 0) {
      throw new UsageError(`unknown command; expected one of ${this.commands.map((command) => command.name()).join(', ')}`);
    }
    throw new UsageError(
      message
        .replace(/^error: /, '')
        .replace(/^(unknown option '[^=]*)=.*'/s, "$1'")
        .replace(/^(unknown \w+) '.*:.*@.*'/s, '$1')
        .replace(/^command-argument value '.*' is invalid for (argument)/s, 'invalid $1')
        .replace(/^(too many arguments.*? but got \d+):.*/s, '$1')
        .replace(/\n\(Did you mean (.*)\?\)$/, '; did you mean $1?')
        .replace(/\.$/, ''),
    );
  }

  #lineage(): CliCommand[] {
    return this.parent instanceof CliCommand ? [...this.parent.#lineage(), this] : [this];
  }

  #checkFlagUses(argv: readonly string[]): void {
    const seen = new Set<string>();
    for (const use of this.#lineage().flatMap((command) => command.flagUses)) {
      const name = use.option.name();
      if (lacksValue(use, argv)) throw new UsageError(`--${name} needs a value`);
      if (use.value !== undefined && !use.option.variadic && seen.has(name)) throw new UsageError(`--${name} can be given only once`);
      seen.add(name);
    }
  }

  #reportFailure(error: unknown): number {
    // Commander throws after it has printed the help, either on request or because a subcommand is missing.
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.done : EXIT.badSetting;
    if (!(error instanceof CommandError || error instanceof OrchdError)) throw error;
    const { path } = this;
    if (!(error instanceof UsageError)) report(error.message);
    else report(path === '' ? `${error.message} (see orchd --help)` : `${path}: ${error.message} (see orchd ${path} --help)`);
    return error instanceof CommandError ? error.exitCode : exitCodeOf(error.code);
  }
}

/** Commander reads `--queue --yes` as the queue `--yes`. A value that starts with two dashes has to be written as `--queue=--yes`. */
export function lacksValue({ option, value }: FlagUse, argv: readonly string[]): boolean {
  return value !== undefined && value.startsWith('--') && !argv.includes(`--${option.name()}=${value}`);
}
