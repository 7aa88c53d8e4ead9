import { INSERT_FUNCTION } from '../enqueue/insert-function.sql.js';
import { SET_VERSION_2, STATE_CHANGE_TRIGGER, VERSION_2_OBJECTS, VERSION_3_TABLES, VERSION_4_OBJECTS } from './composition-schema.sql.js';
import { copyPrivileges, type SchemaObject } from './objects.sql.js';
import { keepingDefiners, REPLACE_ENQUEUE } from './replace-functions.sql.js';
import { CURRENT_FUNCTIONS, CURRENT_OBJECTS, READ_FORMAT, setVersion } from './schema.sql.js';

/** One transaction of an upgrade. Its duration does not depend on the number of jobs. */
export interface UpgradeStep {
  /** An SQL condition. */
  readonly isNeeded: string;
  /** The tables to lock before the step checks its condition. */
  readonly tables: string;
  readonly sql: string;
}

/** Returns a PL/pgSQL statement that runs `sql` if the condition holds. */
export function when(condition: string, sql: string): string {
  return `IF ${condition} THEN EXECUTE $step$\n${sql.trim()}\n$step$; END IF;`;
}

export function isBelow(version: number): string {
  return `(SELECT schema_version < ${version} FROM (${READ_FORMAT}) AS found)`;
}

const lacks = (table: string): string => `to_regclass('orchd.${table}') IS NULL`;

const named = (kind: SchemaObject['kind'], ...names: string[]): SchemaObject[] => names.map((name) => ({ kind, name }));

const NEW_IN_2 = [
  ...named('TABLE', 'hint', 'saved'),
  ...named('FUNCTION', 'on_state_change', 'on_delete', 'take_hints', 'resolve_key', 'check_job', 'next_in_group', 'reconcile'),
];
const TABLES_OF_3 = named('TABLE', 'group_hold');
const FUNCTIONS_OF_3 = named('FUNCTION', 'readmit', 'hold_group', 'wake_groups', 'send_signal', 'pin_job', 'check_signals');
const OBJECTS_OF_4 = [...named('TABLE', 'group_override'), ...named('FUNCTION', 'kept_status')];
const FUNCTIONS_OF_4 = named('FUNCTION', 'borrow_slot', 'lend_slot', 'raise_format');

/** Version 1 gets the objects of all later versions at once, because the triggers need their functions. */
const START_UPGRADE_TO_2 = [
  VERSION_2_OBJECTS,
  CURRENT_OBJECTS,
  copyPrivileges([...NEW_IN_2, ...TABLES_OF_3, ...FUNCTIONS_OF_3, ...OBJECTS_OF_4, ...FUNCTIONS_OF_4]),
].join('\n');
const START_UPGRADE_TO_3 = [VERSION_3_TABLES, copyPrivileges(TABLES_OF_3)].join('\n');
export const START_UPGRADE_TO_4 = [VERSION_4_OBJECTS, copyPrivileges(OBJECTS_OF_4)].join('\n');

/** An upgrade replaces the additions that the schema has. The missing ones are created afterwards. */
const REPLACE_FUNCTIONS = `${CURRENT_FUNCTIONS}
IF to_regproc('orchd.insert_jobs') IS NOT NULL THEN ${INSERT_FUNCTION.sql}; END IF;`;

export const UPGRADE_FROM_4 = [keepingDefiners(REPLACE_FUNCTIONS), setVersion(5)].join(';\n');
export const FINISH_UPGRADE_FROM_3 = [
  keepingDefiners(REPLACE_FUNCTIONS + REPLACE_ENQUEUE),
  copyPrivileges(FUNCTIONS_OF_4),
  setVersion(5),
].join(';\n');
const FINISH_UPGRADE_FROM_2 = [STATE_CHANGE_TRIGGER, FINISH_UPGRADE_FROM_3, copyPrivileges(FUNCTIONS_OF_3)].join(';\n');

/** The steps before the indexes are built. They add the tables and the columns. */
export const FIRST_STEPS: readonly UpgradeStep[] = [
  { isNeeded: lacks('hint'), tables: 'orchd.job', sql: START_UPGRADE_TO_2 },
  { isNeeded: lacks('group_hold'), tables: 'orchd.job, orchd.saved', sql: START_UPGRADE_TO_3 },
  { isNeeded: lacks('group_override'), tables: 'orchd.job', sql: START_UPGRADE_TO_4 },
];

/**
 * The steps after the indexes are built. The functions need the indexes. They are replaced together with the version, because an earlier
 * release that continues an interrupted upgrade installs its own.
 */
export const LAST_STEPS: readonly UpgradeStep[] = [
  { isNeeded: isBelow(2), tables: 'orchd.job', sql: SET_VERSION_2 },
  { isNeeded: isBelow(3), tables: 'orchd.job', sql: FINISH_UPGRADE_FROM_2 },
  { isNeeded: isBelow(4), tables: 'orchd.format', sql: FINISH_UPGRADE_FROM_3 },
  { isNeeded: isBelow(5), tables: 'orchd.format', sql: UPGRADE_FROM_4 },
];
