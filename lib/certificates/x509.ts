/** The X.509 library, which is slow to load. Importing it only here keeps its polyfill ahead of it in the bundles. */
import 'reflect-metadata';

export * from '@peculiar/x509';
