//! The OpenAPI document. utoipa derives the schemas from the types, and the routes give the paths.

use std::any::TypeId;
use std::sync::LazyLock;

use utoipa::ToSchema;
use utoipa::openapi::path::{OperationBuilder, ParameterBuilder, ParameterIn};
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityScheme};
use utoipa::openapi::{
    Components, Content, HttpMethod, Info, Object, OpenApi, Paths, Ref, RefOr, Required, ResponseBuilder,
    Schema, SecurityRequirement, Type,
};

use crate::problem::Problem;
use crate::routes::{self, Describe, JSON, Method, STREAM, Shape, Spec};

const ERRORS: [(u16, &str); 14] = [
    (400, "The name, the query or the JSON is malformed."),
    (401, "The secret is missing or wrong."),
    (403, "The member takes no writes from here."),
    (404, "There is no such member, role or resource."),
    (408, "The body did not arrive within 5 s."),
    (409, "The member can't do that in its present state."),
    (410, "The claim, the session or the proof has ended."),
    (413, "The body is longer than 16 KiB, or 1 MiB for a list of turns."),
    (415, "The header `Content-Type: application/json` is missing."),
    (421, "The member listens on loopback, and `Host` names another machine."),
    (422, "The body has a wrong field or value."),
    (429, "A limit for clients is reached."),
    (503, "The member is not ready, is overloaded or has stopped."),
    (504, "The cluster did not decide in time."),
];

/// Returns the OpenAPI 3.1 document as JSON. Members serve it at `/v1/openapi.json`.
pub fn openapi() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| {
        let mut document = Document::default();
        routes::describe(&mut document);
        document.finish().to_json().expect("all keys are text")
    });
    &TEXT
}

/// The document while it is being built.
#[derive(Default)]
struct Document {
    paths: Paths,
    schemas: Vec<(String, Shape)>,
}

impl Describe for Document {
    fn schema<T: ToSchema + 'static>(&mut self) -> Option<Shape> {
        T::schemas(&mut self.schemas);
        if std::any::type_name::<T>().starts_with(env!("CARGO_CRATE_NAME")) {
            self.schemas.push((T::name().into(), T::schema()));
            return Some(Ref::from_schema_name(T::name()).into());
        }
        (TypeId::of::<T>() != TypeId::of::<()>()).then(T::schema)
    }

    fn route(
        &mut self,
        id: &str,
        doc: &str,
        spec: Spec,
        (input, output): (Option<Shape>, Option<Shape>),
        errors: &[u16],
    ) {
        let mut errors = [errors, &[421, 503]].concat();
        let success =
            ResponseBuilder::new().description("Success.").content(spec.media_type, Content::new(output));
        let mut operation = OperationBuilder::new()
            .operation_id(Some(id.to_lowercase()))
            .summary(Some(doc.trim()))
            .response(spec.status.to_string(), success);
        if spec.path.contains("{name}") {
            errors.extend([400, 404]);
            operation = operation.parameter(parameter("name", ParameterIn::Path).required(Required::True));
        }
        if spec.media_type == STREAM {
            let doc = "Resume after this event. 0 asks for all that the member still has.";
            operation =
                operation.parameter(parameter("Last-Event-ID", ParameterIn::Header).description(Some(doc)));
        }
        errors.extend(input.as_ref().map(|_| 400));
        let (method, mut operation) = match spec.method {
            Method::Get => {
                (HttpMethod::Get, self.query(input).into_iter().fold(operation, OperationBuilder::parameter))
            }
            Method::Post => {
                errors.extend([401, 403, 408, 409, 413, 415, 422]);
                (HttpMethod::Post, write(operation, input))
            }
        };
        for (status, doc) in ERRORS.iter().filter(|(status, _)| errors.contains(status)) {
            let problem = Content::new(Some(Ref::from_schema_name(Problem::name())));
            let response =
                ResponseBuilder::new().description(*doc).content("application/problem+json", problem);
            operation = operation.response(status.to_string(), response);
        }
        self.paths.add_path_operation(spec.path, vec![method], operation);
    }
}

impl Document {
    /// Makes a parameter of each field of `input`.
    fn query(&self, input: Option<Shape>) -> Vec<ParameterBuilder> {
        let found = self.schemas.iter().find(|(name, _)| input == Some(Ref::from_schema_name(name).into()));
        let Some((_, RefOr::T(Schema::Object(object)))) = found else { return Vec::new() };
        let fields = object.properties.iter();
        fields
            .map(|(name, schema)| parameter(name, ParameterIn::Query).schema(Some(schema.clone())))
            .collect()
    }

    fn finish(mut self) -> OpenApi {
        // No route refers to these by name.
        self.schema::<Problem>();
        self.schema::<crate::Target>();
        let mut components = Components::new();
        components.schemas.extend(self.schemas);
        components.add_security_scheme("secret", SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer)));
        let mut document = OpenApi::new(Info::new("GMS", env!("CARGO_PKG_VERSION")), self.paths);
        document.components = Some(components);
        document
    }
}

fn parameter(name: &str, place: ParameterIn) -> ParameterBuilder {
    ParameterBuilder::new().name(name).parameter_in(place).schema(Some(Object::with_type(Type::String)))
}

fn write(operation: OperationBuilder, input: Option<Shape>) -> OperationBuilder {
    // Every write needs the content type, and generated clients send that only with a body.
    let schema = input.unwrap_or_else(|| Object::new().into());
    let body =
        RequestBodyBuilder::new().required(Some(Required::True)).content(JSON, Content::new(Some(schema)));
    operation
        .request_body(Some(body.build()))
        .security(SecurityRequirement::new("secret", [""; 0]))
        // A member on loopback may have no secret.
        .security(SecurityRequirement::default())
}
