/** The member name used by `roster dev`. The console uses it to detect the demo. */
export const DEMO_MEMBER_NAME = 'roster-dev';
