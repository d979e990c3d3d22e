import type { ByteString } from '../../core/util/bytes.ts';

const PIECES_PER_CHUNK = 1_024;

/** Collects a template's output. With `+=`, V8 would keep every piece alive until the render ends. */
export class TextCollector {
  length = 0;
  #chunks: ByteString = '';
  #pieces: ByteString[] = [];

  write(text: ByteString): void {
    this.length += text.length;
    if (this.#pieces.push(text) === PIECES_PER_CHUNK) this.#flush();
  }

  read(): ByteString {
    this.#flush();
    return this.#chunks;
  }

  #flush(): void {
    this.#chunks += this.#pieces.join('');
    this.#pieces = [];
  }
}
