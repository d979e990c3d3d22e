/** The member name of `roster dev`, by which the console recognizes the demo. */
export const DEMO_MEMBER = 'roster-dev';
