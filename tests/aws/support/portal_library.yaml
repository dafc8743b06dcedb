# An API whose file has everything that the gateway itself ignores: Markdown, types, examples and the backend's credentials.
openapi: 3.0.3
info:
  title: Library
  version: "2.1"
  description: |
    Search the **catalog** and upload covers. See the [style guide](https://example.com/style).

    <img src=x onerror=alert(1)> [unsafe](javascript:alert(1))
servers: [{ url: "https://do-not-publish.example/v1" }]
security: [{ bearerAuth: [] }]
tags:
  - { name: Books, description: Everything on the *shelves*. }
  - { name: do-not-publish }
paths:
  /books:
    get:
      operationId: listBooks
      summary: List books
      description: Returns the **newest** books first.
      tags: [Books]
      x-owner: do-not-publish
      parameters:
        - $ref: "#/components/parameters/Limit"
        - { name: genre, in: query, schema: { $ref: "#/components/schemas/book_genre" } }
        - { name: ids, in: query, schema: { type: array, items: { type: integer } } }
        - { name: fields, in: query, explode: false, schema: { type: array, items: { type: string } } }
      responses:
        "200":
          description: A page of books
          content:
            application/json:
              schema: { type: array, items: { $ref: "#/components/schemas/Book" } }
              examples: { classics: { $ref: "#/components/examples/Classics" } }
        "404": { $ref: "#/components/responses/Problem" }
        5XX: { $ref: "#/components/responses/Problem" }
    post:
      operationId: addBook
      summary: Add a book
      tags: [Books]
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/Book" }
            example: { title: "It's \"Émile\" `${x}` \\" }
      responses: { "200": { description: Added } }
  /books/{id}/cover/:
    parameters:
      - { name: id, in: path, required: true, description: The book's number, example: 7, schema: { type: integer } }
    put:
      operationId: putCover
      summary: Upload a cover
      tags: [Books]
      security: [{ basicAuth: [] }]
      requestBody: { content: { image/png: {} } }
      responses: { "200": { description: Stored } }
    post:
      operationId: suggestCover
      summary: Suggest a cover
      tags: [Books]
      security: []
      requestBody:
        content:
          multipart/form-data:
            schema: { type: object, properties: { artist: { type: string }, picture: { type: string, format: binary } } }
      responses: { "200": { description: Stored } }
components:
  securitySchemes:
    bearerAuth: { type: http, scheme: bearer, x-issuer: do-not-publish }
    basicAuth: { type: http, scheme: basic }
  parameters:
    Limit: { name: limit, in: query, description: The size of a page, example: 20, schema: { type: integer, maximum: 100, x-column: do-not-publish } }
  responses:
    Problem:
      description: Something went wrong
      content: { application/json: { schema: { $ref: "#/components/schemas/Problem" } } }
  examples:
    Classics: { summary: Classics, value: [{ title: Emma }] }
  schemas:
    book_genre: { type: string, enum: [novel, poetry] }
    Problem: { type: object, properties: { message: { type: string } } }
    Unused: { description: do-not-publish }
    Book:
      type: object
      required: [title]
      properties:
        title: { type: string }
        author: { oneOf: [{ type: string }, { type: array, items: { type: string } }] }
