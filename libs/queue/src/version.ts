/** The version of orchd. It is a constant because an application's bundler may leave package.json behind, and a test compares the two. */
export const VERSION = '3.0.0';
