import { expect, it } from '@jest/globals';
import { nameDistance } from './name-distance.js';

it.each([
  ['', '', 0],
  ['port', 'port', 0],
  ['port', '', 4],
  ['port', 'ports', 1],
  ['port', 'ort', 1],
  ['port', 'post', 1],
  ['port', 'prot', 1],
  ['port', 'oprt', 1],
  ['port', 'optr', 2],
  ['port', 'pool', 2],
  ['storage', 'tsorge', 2],
  ['mail', 'invoice', 6],
])('counts the typos between %j and %j in both directions', (a, b, typos) => {
  expect([nameDistance(a, b), nameDistance(b, a)]).toEqual([typos, typos]);
});
