/// <reference lib="esnext.temporal" />
import type { SeededRandom } from './seeded-random.js';

const NAMES = ['a', 'b', '2', '10', 'type', 'data', '__proto__', 'größe', ''];
const TEXTS = ['', 'text', '2027-02-01T08:00:00.000Z', '2027-02-01', '12', 'ends with\n \t', '\0\ud800'];
const ZONES = ['UTC', 'Europe/Berlin', 'Asia/Kathmandu'];
const NUMBER_ARRAYS = [Int8Array, Uint8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array, Uint32Array];

/** Returns a value that a step must return unchanged: JSON, with every kept type at any depth, and lookalikes of their JSON. */
export function generateValue(random: SeededRandom, depth = 3): unknown {
  const some = <T>(make: () => T): T[] => Array.from({ length: random.between(0, 4) }, make);
  const inner = (): unknown => generateValue(random, depth - 1);
  const bytes = (): number[] => some(() => random.between(0, 255));
  const bigint = (): bigint => BigInt(random.between(-9, 9)) ** BigInt(random.between(1, 40));
  const zoned = (): Temporal.ZonedDateTime =>
    new Temporal.ZonedDateTime(BigInt(random.between(0, 4e9)) * 1_000_000_007n, random.pick(ZONES), random.pick(['iso8601', 'gregory']));
  const plain = (): Temporal.PlainDateTime => zoned().withCalendar('iso8601').toPlainDateTime();
  const leaves: (() => unknown)[] = [
    () => random.pick([null, true, 0, -1.5, 2 ** 53]),
    () => random.pick(TEXTS),
    () => ({ type: 'Buffer', data: bytes() }),
    () => new Date(random.between(-8e15, 8e15)),
    () => new Date(random.between(0, 4e12)),
    bigint,
    () => Buffer.from([0, ...bytes()]).subarray(1),
    () => new Uint8Array(bytes()).buffer,
    () => new (random.pick(NUMBER_ARRAYS))([0, ...bytes()]).subarray(1),
    () => new (random.pick([Float16Array, Float32Array, Float64Array]))(some(() => random.next())),
    () => new (random.pick([BigInt64Array, BigUint64Array]))(some(bigint)),
    () => random.pick([zoned(), zoned().toInstant(), Temporal.Duration.from({ months: 1, seconds: random.between(0, 59) })]),
    () => random.pick([plain(), plain().toPlainDate(), plain().toPlainTime()]),
    () => random.pick([plain().toPlainDate().toPlainYearMonth(), plain().toPlainDate().toPlainMonthDay()]),
  ];
  const containers: (() => unknown)[] = [
    () => some(inner),
    () => Array(2).fill(inner()) as unknown[],
    () => Object.fromEntries(some(() => [random.pick(NAMES), inner()])),
    () => new Map(some(() => [random.pick(NAMES), inner()])),
    () => new Map(some(() => [inner(), inner()])),
    () => new Set(some(inner)),
  ];
  return random.pick(depth > 0 && random.next() < 0.7 ? containers : leaves)();
}
