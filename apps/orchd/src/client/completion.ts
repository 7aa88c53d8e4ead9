import { COMMON_FLAGS, type Command } from './command.js';

const SHELLS = ['bash', 'zsh'] as const;

/** A script that completes commands and flags; undefined for a shell that it does not know. */
export function completionFor(shell: string | undefined, commands: readonly Command[]): string | undefined {
  if (!SHELLS.some((known) => known === shell)) return undefined;
  const verbsOf = (group: string) => commands.flatMap(({ name }) => (name.startsWith(`${group} `) ? [name.slice(group.length + 1)] : []));
  // `schedules set` stands before `schedules`: the first pattern that matches decides.
  const cases = commands
    .toSorted((a, b) => b.name.length - a.name.length)
    .map(({ name, flags }) => {
      const names = Object.keys({ ...flags, ...COMMON_FLAGS }).map((flag) => `--${flag}`);
      return `    '${name} '*) words='${[...verbsOf(name), ...names].join(' ')}' ;;`;
    });
  const first = [...new Set(commands.map(({ name }) => name.split(' ')[0]!)), 'wal', 'migrate', 'postgres', 'completion'];
  const start = shell === 'zsh' ? 'autoload -U +X bashcompinit && bashcompinit\n' : '';
  return `${start}_orchd() {
  local words='' line="\${COMP_WORDS[*]:1:$((COMP_CWORD - 1))}"
  case "$line " in
    *' --state ') words='delayed ready active done dead cancelled' ;;
${cases.join('\n')}
    'jobs '*) words='${verbsOf('jobs').join(' ')}' ;;
    'completion ') words='${SHELLS.join(' ')}' ;;
    'wal ') words='verify dump salvage' ;;
    'postgres ') words='migrate' ;;
    ' ') words='${first.join(' ')}' ;;
  esac
  COMPREPLY=($(compgen -W "$words" -- "\${COMP_WORDS[COMP_CWORD]}"))
}
complete -F _orchd orchd
`;
}
