/** The ID by which one request can be followed from the client through the access log to the instance. */

export const REQUEST_ID_HEADER = 'X-Request-ID';

/** A client's own ID is kept if it matches, and replaced otherwise. No character here can end a field of any log format. */
export const VALID_REQUEST_ID = '[A-Za-z0-9._:=+/@~-]{1,200}';
