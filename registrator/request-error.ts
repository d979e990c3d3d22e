/** A rejected API request. The message becomes the response body and explains how to fix the request. */
export class RequestError extends Error {
  override name = 'RequestError';
  readonly status: 400 | 403 | 404 | 409 | 413 | 429 | 500 | 503;

  constructor(status: RequestError['status'], message: string) {
    super(message);
    this.status = status;
  }
}
