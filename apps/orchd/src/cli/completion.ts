import { Argument, type Command } from 'commander';
import { print } from './output.js';

export function addCompletionCommand(program: Command): void {
  program
    .command('completion')
    .description('print a shell completion script')
    .addArgument(new Argument('<shell>', 'the shell to complete in').choices(['bash', 'zsh']))
    .addHelpText('after', '\nTo enable it: source <(orchd completion bash)')
    .action(async (shell: string) => {
      const { addServiceFlags } = await import('../config/read-settings.js');
      addServiceFlags(program);
      print(completionScript(program, shell));
    });
}

function completionScript(program: Command, shell: string): string {
  const preamble = shell === 'zsh' ? 'autoload -U +X bashcompinit && bashcompinit\n' : '';
  return `${preamble}_orchd() {
  local words='' line="\${COMP_WORDS[*]:1:$((COMP_CWORD - 1))}"
  case "\${line:+$line }" in
${cases(program, '').join('\n')}
  esac
  COMPREPLY=($(compgen -W "$words" -- "\${COMP_WORDS[COMP_CWORD]}"))
}
complete -o default -F _orchd orchd
`;
}

/** The first pattern that matches wins, so subcommands and flag values come before the command itself. */
function cases(command: Command, prefix: string): string[] {
  const options = command.createHelp().visibleOptions(command);
  const flags = options.map((option) => `--${option.name()}`);
  const operands = [...command.commands.map((child) => child.name()), ...(command.registeredArguments[0]?.argChoices ?? [])];
  const entry = (pattern: string, words: readonly string[]): string => `    ${pattern}) words='${words.join(' ')}' ;;`;
  return [
    ...command.commands.flatMap((child) => cases(child, `${prefix}${child.name()} `)),
    ...options.filter((option) => option.required).map((option) => entry(`'${prefix}'*'--${option.name()} '`, option.argChoices ?? [])),
    ...(operands.length > 0 ? [entry(`'${prefix}'`, command.commands.length > 0 ? [...operands, ...flags] : operands)] : []),
    entry(`'${prefix}'*`, flags),
  ];
}
