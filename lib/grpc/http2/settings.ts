/** Parses and checks the peer's SETTINGS (RFC 9113 section 6.5). */

import { ConnectionError } from './connection-error.ts';
import { FRAME_BYTES_MAX, Http2ErrorCode, readUint32, Setting, WINDOW_BYTES_MAX } from './frames.ts';

const FRAME_SIZE_SETTING_MAX = 0xffffff;

/** The peer settings that affect our sender, which uses no dynamic table and never exceeds the minimum frame size. */
export interface PeerSettings {
  /** SETTINGS_INITIAL_WINDOW_SIZE; the last value if it occurs more than once. */
  readonly initialWindow: number | undefined;
}

/** Reads a SETTINGS payload, whose length must be a multiple of six. Throws {@link ConnectionError}. */
export function parseSettings(bytes: Uint8Array, start: number, end: number): PeerSettings {
  let initialWindow: number | undefined;
  for (let at = start; at < end; at += 6) {
    const value = readUint32(bytes, at + 2);
    switch ((bytes[at]! << 8) | bytes[at + 1]!) {
      case Setting.ENABLE_PUSH:
        if (value > 1)
          throw new ConnectionError(Http2ErrorCode.PROTOCOL_ERROR, 'SETTINGS_ENABLE_PUSH is neither 0 nor 1');
        break;
      case Setting.INITIAL_WINDOW_SIZE:
        if (value > WINDOW_BYTES_MAX) {
          throw new ConnectionError(Http2ErrorCode.FLOW_CONTROL_ERROR, 'SETTINGS_INITIAL_WINDOW_SIZE beyond 2^31-1');
        }
        initialWindow = value;
        break;
      case Setting.MAX_FRAME_SIZE:
        if (value < FRAME_BYTES_MAX || value > FRAME_SIZE_SETTING_MAX) {
          throw new ConnectionError(Http2ErrorCode.PROTOCOL_ERROR, 'SETTINGS_MAX_FRAME_SIZE out of range');
        }
        break;
      default: // unknown settings are ignored (RFC 9113 section 6.5.2)
    }
  }
  return { initialWindow };
}
