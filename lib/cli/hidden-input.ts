import { createInterface } from 'node:readline';
import { type Readable, Writable } from 'node:stream';

export interface Terminal {
  readonly stdin: Readable;
  readonly stderr: Writable;
}

/** Prompts for a line without echoing it. Resolves with undefined if the user cancels. */
export function readHiddenLine({ stdin, stderr }: Terminal, prompt: string): Promise<string | undefined> {
  const silent = new Writable({ write: (_chunk, _encoding, done) => done() });
  const reader = createInterface({ input: stdin, output: silent, terminal: true });
  stderr.write(prompt);
  return new Promise((resolve) => {
    reader.once('line', (line) => {
      resolve(line);
      reader.close();
    });
    reader.once('close', () => {
      stderr.write('\n');
      resolve(undefined);
    });
    reader.once('SIGINT', () => reader.close());
  });
}
