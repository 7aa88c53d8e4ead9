import { expect, it } from '@jest/globals';
import { typeErrors } from './type-check.js';

it('throws if the compiler fails without locating an error', () => {
  expect(() => typeErrors()).toThrow('No inputs were found');
});
