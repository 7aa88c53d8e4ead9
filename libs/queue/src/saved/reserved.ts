/** The kind of shared record that each process with workers keeps alive. */
export const PROCESS_RECORDS = 'process';
