// orchd calls `handle`, and BullMQ calls the default export.
export function handle() {}
export default handle;
