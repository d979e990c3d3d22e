/**
 * The only test files that are retried (ROSTER_TEST_RETRIES), each with its reason. Never add a file that checks for
 * lost data, permissions or failed requests: there, a rare failure is the bug that the test exists to find.
 */
export const RETRIED_FILES: Readonly<Record<string, string>> = {
  'test/docs/install.test.ts':
    'npm installs and compiles the package from Git, which can time out next to the other tests',
};
