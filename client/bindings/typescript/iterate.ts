// Lets `for await` read a watch.

export interface Source<T> {
  next(): Promise<T | undefined>;
  close(): Promise<void>;
}

async function* eventsOf<T>(watch: Source<T>): AsyncGenerator<T, void> {
  try {
    for (let event = await watch.next(); event; event = await watch.next()) yield event;
  } finally {
    await watch.close();
  }
}

export function iterate<T>(this: Source<T>): AsyncIterator<T> {
  const events = eventsOf(this);
  const finish = events.return.bind(events);
  // A generator returns only after a pending `next`, which closing the watch ends.
  events.return = (value) => this.close().then(() => finish(value));
  return events;
}
