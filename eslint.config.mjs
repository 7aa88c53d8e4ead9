// ESLint looks for mistakes. Prettier handles layout, knip finds unused exports, and dependency-cruiser checks the import rules.
import js from '@eslint/js';
import prettier from 'eslint-config-prettier';
import { defineConfig, globalIgnores } from 'eslint/config';
import globals from 'globals';
import tseslint from 'typescript-eslint';
import maxLines from './scripts/eslint/max-lines.mjs';
import voidOnlyOnPromises from './scripts/eslint/void-only-on-promises.mjs';

const NAN_AS_STATE = 'Do not use NaN as a state. Use undefined, null or an explicit state instead.';

export default defineConfig(
  globalIgnores(['**/dist/', '**/node_modules/', 'reports/', 'coverage/', 'site/.vitepress/.temp/']),
  js.configs.recommended,
  {
    plugins: { orchd: { rules: { 'max-lines': maxLines, 'void-only-on-promises': voidOnlyOnPromises } } },
    rules: {
      'orchd/void-only-on-promises': 'error',
      'no-sequences': ['error', { allowInParentheses: false }],
      'no-restricted-globals': ['error', { name: 'NaN', message: NAN_AS_STATE }],
      'no-restricted-properties': ['error', { object: 'Number', property: 'NaN', message: NAN_AS_STATE }],
    },
  },
  {
    files: ['**/*.{js,mjs,cjs}'],
    languageOptions: { globals: globals.nodeBuiltin },
  },
  {
    files: ['.dependency-cruiser.cjs', 'apps/orchd/launch/*.js'],
    languageOptions: { globals: { ...globals.commonjs, __dirname: 'readonly' } },
  },
  {
    files: ['**/*.ts'],
    extends: [tseslint.configs.recommendedTypeChecked, tseslint.configs.stylisticTypeChecked],
    languageOptions: {
      parserOptions: { projectService: true, tsconfigRootDir: import.meta.dirname },
    },
    rules: {
      '@typescript-eslint/consistent-type-imports': ['error', { fixStyle: 'inline-type-imports', disallowTypeAnnotations: false }],
      '@typescript-eslint/no-floating-promises': 'error',
      '@typescript-eslint/no-misused-promises': 'error',
      '@typescript-eslint/return-await': ['error', 'in-try-catch'],
      '@typescript-eslint/switch-exhaustiveness-check': ['error', { considerDefaultExhaustiveForUnions: true }],
      '@typescript-eslint/no-unused-vars': ['error', { argsIgnorePattern: '^_', varsIgnorePattern: '^_', ignoreRestSiblings: true }],
      // Adapter methods return promises even if their work is synchronous.
      '@typescript-eslint/require-await': 'off',
      '@typescript-eslint/restrict-template-expressions': ['error', { allowNumber: true, allowBoolean: true }],
      eqeqeq: ['error', 'always', { null: 'ignore' }],
      'orchd/max-lines': 'error',
    },
  },
  {
    // A client's own clock can be minutes away from the clock that made the timestamps in a response.
    files: ['libs/api/dashboard/**/*.ts', 'libs/api/src/{display,problems}/**/*.ts', 'apps/orchd/src/client/**/*.ts'],
    ignores: ['**/*.spec.ts', 'libs/api/src/display/service-clock.ts'],
    rules: {
      'no-restricted-syntax': [
        'error',
        {
          selector: 'MemberExpression[object.name="Date"][property.name="now"], NewExpression[callee.name="Date"][arguments.length=0]',
          message: 'Use serviceClock.now() to compare with a timestamp, or performance.now() to measure a duration.',
        },
      ],
    },
  },
  {
    // Nest modules are classes without members.
    files: ['**/*.module.ts'],
    rules: { '@typescript-eslint/no-extraneous-class': 'off' },
  },
  {
    files: ['**/*.spec.ts', '**/*.e2e-spec.ts', '**/testing/**/*.ts'],
    rules: {
      '@typescript-eslint/no-unsafe-assignment': 'off', // Matchers such as expect.any() return `any`.
      '@typescript-eslint/no-unsafe-argument': 'off',
      '@typescript-eslint/unbound-method': 'off',
    },
  },
  {
    // Tests pass NaN as invalid input.
    files: ['**/*.spec.{ts,mjs}', '**/*.e2e-spec.ts', 'libs/storage/src/testing/**/*.ts'],
    rules: { 'no-restricted-globals': 'off', 'no-restricted-properties': 'off' },
  },
  prettier,
);
