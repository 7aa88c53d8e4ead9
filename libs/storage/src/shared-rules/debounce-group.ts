/** The start of the key of a debounce group. With a limit of 1, a job of such a group keeps its slot while it waits for children (R19). */
export const DEBOUNCE_GROUP_PREFIX = 'orchd:debounce:';
