// The route that streams new records as server-sent events or over a WebSocket.
import { EVENTS_TYPE } from '../media-types.ts'
import { ISOLATION } from '../read/isolation.ts'
import type { Route } from '../route.ts'
import { relayedStream } from '../tail/relayed.ts'
import type { Tail } from '../tail/tail.ts'
import type { Relay, RelayRule } from '../upstream/relay.ts'

const RELAY_RULE: RelayRule = {
  parameters: ['partitions', 'from', 'lastEventId', 'isolation', 'decode'],
  headers: ['last-event-id'],
  expectedHeader: ['content-type', EVENTS_TYPE],
}

/** Returns the tail route. `tail` supplies the handler for requests that are not relayed. */
export function tailRoutes(relay: Relay | undefined, tail: () => Tail): Route[] {
  return [
    {
      method: 'GET',
      path: '/v1/topics/{topic}/tail',
      needs: 'read',
      summary: 'Stream records from one or more partitions as server-sent events',
      parameters: [
        { name: 'partitions', in: 'query', description: "'all' (default), or a list like 0,1" },
        {
          name: 'from',
          in: 'query',
          description: "Start position: 'end' (default), 'start', a time, or offsets like 0:17,1:4",
        },
        ISOLATION,
        { name: 'Last-Event-ID', in: 'header', description: 'Resume after the event with this ID' },
        {
          name: 'lastEventId',
          in: 'query',
          description: 'Alternative to the Last-Event-ID header',
        },
        { name: 'Upgrade', in: 'header', description: "Set to 'websocket' to open a WebSocket" },
      ],
      responses: {
        101: {
          description:
            'A WebSocket that sends each event as a JSON message {id, event, data}. A message ' +
            'without data is a heartbeat with the current position. Clients must not send ' +
            'messages.',
        },
        200: {
          description:
            'Each event holds {partition, records, nextOffset} and an ID to resume from. A ' +
            "'gap' event reports deleted offsets. A 'problem' event reports why the stream " +
            'ends.',
          content: { [EVENTS_TYPE]: { type: 'string' } },
        },
      },
      handle: async (context) => {
        const response = (await relay?.get(context, RELAY_RULE)) ?? null
        return response === null ? tail().handle(context) : relayedStream(context, response)
      },
    },
  ]
}
