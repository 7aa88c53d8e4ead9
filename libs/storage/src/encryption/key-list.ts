import { BadSetting, entriesOf } from '../settings/setting-text.js';
import { NO_KEY } from './ciphertext.js';

/** Matches 32 bytes in Base64 or Base64url. */
const KEY = /^[\w+/-]{43}=?$/;

/** Parses a list of keys that are separated by commas or white space. Its errors never include an entry, which may be most of a key. */
export function parseKeys(text: string): readonly string[] {
  const list = text.trim();
  return Array.from(entriesOf(list, /\s*,\s*|\s+/g), (written, i) => {
    // If each key is quoted, the first and the last quote have already been removed as a pair.
    const entry = written.replace(/^["']|["']$/g, '');
    if (KEY.test(entry)) return entry;
    const isNone = entry.toLowerCase() === NO_KEY;
    if (isNone && i === 0) return NO_KEY;
    const subject = written.length < list.length ? `entry ${i + 1} ` : '';
    if (isNone) throw new BadSetting(`${subject}is ${NO_KEY}, which is allowed only as the first entry`);
    if (entry === '') throw new BadSetting(`${subject}is empty. Is the variable with the key set? To store plain text, write ${NO_KEY}`);
    throw new BadSetting(`${subject}must be 32 bytes in Base64. ${adviceFor(entry)}`);
  });
}

/** If only the file is wrong, a new key would make the stored data unreadable. */
function adviceFor(entry: string): string {
  return /#|^(\/\/|;)$/.test(entry) ? 'Comments are not allowed, so remove them' : 'Create a key with: openssl rand -base64 32';
}
