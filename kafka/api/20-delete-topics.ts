/** The handler and required ACLs of DeleteTopics. */
import { INVALID_REQUEST, TOPIC_DELETION_DISABLED } from '../../base/wire/errors.ts'
import {
  type DeleteTopicsRequest,
  deleteTopics as schema,
} from '../../base/wire/messages/20-delete-topics.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { type ApiOf, defineApi, type HandlerContext, type RequestContext } from './define.ts'
import { type Naming, type Need, topicName } from './required-acls.ts'

const same = (name: string) => name
const givenName = ({ name, topicId }: DeleteTopicsRequest['topics'][number]) =>
  topicId === ZERO_UUID ? (name ?? undefined) : undefined

export const deleteTopics: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: {
    parts: [
      { list: 'topics', answers: 'responses', needs: deletion(topicName, givenName) },
      // Used up to v5.
      { list: 'topicNames', answers: 'responses', needs: deletion(same, same) },
    ],
  },
  async handle(context, request) {
    const topics = topicsOf(context, request)
    const response = await context.broker.controller.ask(
      deleteTopics,
      { ...request, topics, topicNames: [] },
      context,
    )
    if (context.apiVersion >= 3) return response
    return {
      ...response,
      // Older clients do not know TOPIC_DELETION_DISABLED.
      responses: response.responses.map((topic) =>
        topic.errorCode === TOPIC_DELETION_DISABLED
          ? { ...topic, errorCode: INVALID_REQUEST }
          : topic,
      ),
    }
  },
  errorResponse: (context, request, { errorCode, message: errorMessage }) => ({
    responses: topicsOf(context, request).map(({ name, topicId }) => ({
      name: name ?? visibleName(context, topicId),
      topicId,
      errorCode,
      errorMessage,
    })),
  }),
})

/**
 * The ACLs for a deletion, as in Kafka. A topic given by name also needs Describe, which Delete
 * implies unless it is denied. Describe is enough to learn that the topic does not exist.
 */
function deletion<T>(
  nameOf: (topic: T, naming: Naming) => string | undefined,
  givenNameOf: (topic: T) => string | undefined,
): readonly Need<T>[] {
  const missing = (topic: T, naming: Naming) => {
    const name = nameOf(topic, naming)
    return name === undefined || naming.hasTopic(name) ? undefined : name
  }
  const onCluster = { to: 'delete', on: 'cluster' } as const
  return [
    {
      to: 'delete',
      on: 'topic',
      name: nameOf,
      or: [onCluster, { to: 'describe', on: 'topic', name: missing }],
    },
    { to: 'describe', on: 'topic', name: givenNameOf, or: [onCluster] },
  ]
}

function visibleName(
  { permissions }: Pick<HandlerContext, 'permissions'>,
  topicId: string,
): string | null {
  const name = permissions.topicOf(topicId)
  return name !== undefined && permissions.allows('describe', 'topic', name) ? name : null
}

function topicsOf(
  { apiVersion }: Pick<RequestContext, 'apiVersion'>,
  request: DeleteTopicsRequest,
) {
  if (apiVersion >= 6) return request.topics
  return request.topicNames.map((name) => ({ name, topicId: ZERO_UUID }))
}
