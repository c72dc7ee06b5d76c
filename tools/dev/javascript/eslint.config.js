// The ESLint rules for the web UI and its tests. tools/dev/lint applies them.
import js from '@eslint/js';
import globals from 'globals';

export default [
  js.configs.recommended,
  {
    languageOptions: { globals: globals.browser },
    // Prettier wraps neither comments nor templates.
    rules: {
      'max-len': ['error', { code: 100, ignoreRegExpLiterals: true }],
      'no-unused-vars': ['error', { ignoreRestSiblings: true }],
    },
  },
  { files: ['tests/**'], languageOptions: { globals: globals.node } },
];
