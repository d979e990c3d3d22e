#!/usr/bin/env node
/** Builds to `dist/server/main.js`, the released path of the `roster` command. */
import '../cli/main.ts';
