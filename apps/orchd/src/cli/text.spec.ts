import { age, firstLine, fittedTable, plain, table } from './text.js';

describe('terminal text', () => {
  it('escapes characters that would control the terminal', () => {
    expect(plain('a\u001b[2Jb\u202ec\nd')).toBe('a\\u{1b}[2Jb\\u{202e}c\\u{a}d');
    expect(plain('क्‍ष 👩‍🚒 mañana')).toBe('क्‍ष 👩‍🚒 mañana');
  });

  it('shows the first line of an error, truncated to the available width', () => {
    expect(firstLine('\n550 no such user\n  at Smtp.send', 60)).toBe('550 no such user');
    expect(firstLine('x'.repeat(61), 60)).toHaveLength(60);
  });

  it.each([
    [24, 'ID    STATE  ERROR\njob1  dead   no such box\njob2  done   -\n'],
    [18, 'ID    STATE\njob1  dead\n  error: no such …\njob2  done\n'],
    [10, 'ID\njob1\n  state: …\n  error: …\njob2\n  state: …\n'],
  ])('fits a table to %i columns', (width, text) => {
    const rows = ['job1,dead,no such box', 'job2,done,-'].map((row) => row.split(','));
    expect(fittedTable(['ID', 'STATE', 'ERROR'], rows, width)).toBe(text);
  });

  it.each([
    [0, '0 s'],
    [59_000, '59 s'],
    [250_000, '4 min 10 s'],
    [7_200_000, '2 h'],
    [90_000_000, '1 d 1 h'],
  ])('formats %i ms as %s', (ms, text) => expect(age(ms)).toBe(text));

  it('is laid out in columns, with numbers aligned right', () => {
    expect(
      table(
        ['QUEUE', 'N'],
        [
          ['a', 1000],
          ['mail', 2],
        ],
      ),
    ).toBe('QUEUE      N\na      1,000\nmail       2\n');
  });
});
